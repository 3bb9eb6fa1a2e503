"""The machine changes under a running router: readers stall, files vanish, and addresses come and go."""

import contextlib
import os
import signal
import socket
import subprocess

import dns.message
import dns.query
from tests.fixtures.harness import (
    BINARY, SLOW, Client, Netns, TestCase, free_addresses, in_namespace, run_jetway, until,
)

ALONE = "machines: {a: {admin: {listen: []}}}"


class Blocking(TestCase):
    @contextlib.contextmanager
    def unread(self, *arguments):
        """Runs a command whose output is a full pipe. In the end it must obey SIGTERM."""
        reader, writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self.addCleanup(os.close, reader)
        self.addCleanup(os.close, writer)
        os.write(writer, bytes(1 << 21))
        os.set_blocking(writer, True)
        with subprocess.Popen([BINARY, *arguments], stdin=subprocess.DEVNULL, stdout=writer, stderr=writer) as process:
            try:
                yield process
                process.terminate()
                self.assertEqual(process.wait(10 * SLOW), 0)
            finally:
                process.kill()

    def test_a_router_drops_and_counts_the_lines_that_nobody_reads(self):
        file, path = self.world.write("d.yml", ALONE), self.world.folder / "a.sock"
        with self.unread("run", file, "--machine", "a", "--socket", path) as router:
            client = until(lambda: Client(path, timeout=5 * SLOW), what="the router")
            self.addCleanup(client.close)
            file.write_text("".join(f"unknown{number}: 1\n" for number in range(100)))  # gives a long line

            def dropped():
                router.send_signal(signal.SIGHUP)
                return client.request("router@a", {"request": "statistics"}).data["process"]["logLinesDropped"]

            until(dropped, 60, "a dropped line")

    def test_commands_serve_while_nobody_reads(self):
        router = self.world.router(self.world.write("d.yml", ALONE), "a").ready()
        with self.unread("serve", "web", "--exec", "cat", "--socket", router.socket):
            client = router.client()
            until(lambda: client.request("web", "hello"), what="an answer")
        ((host, (port,)),) = free_addresses(1)
        rules = self.world.write(
            "rules.yml", "{keys: {}, default: p, placements: {p: {endpoints: ['http://[::1]:1']}}}"
        )
        for command in (
            ("forward", f"{host}:{port}", "web", "--socket", router.socket),
            ("control-plane", rules, "--listen", f"ws://{host}:{port}"),
        ):
            with self.subTest(command[0]), self.unread(*command):
                until(lambda: socket.create_connection((host, port)), what="its listener").close()

    def test_watch_ends_while_nobody_reads(self):
        router = self.world.router(self.world.write("d.yml", ALONE), "a").ready()
        ran = self.world.folder / "ran"
        with self.unread("watch", "web", "--exec", f"cat; echo $$ >{ran}", "--socket", router.socket):
            until(lambda: not os.path.exists(f"/proc/{int(ran.read_text())}"), what="the end of the command")

    def test_a_reload_does_not_wait_for_a_pipe(self):
        router = self.world.router(self.world.write("d.yml", ALONE), "a").ready()
        router.file.unlink()
        os.mkfifo(router.file)
        router.signal(signal.SIGHUP)
        until(lambda: "expected a regular file" in router.text(), what="the refusal")


class Files(TestCase):
    def test_deleted_sockets_and_files_come_back_in_a_folder_that_is_as_private(self):
        router = self.world.router(self.world.write("d.yml", ALONE), "a").ready()
        router.client("web")
        services = until(lambda: [f for f in self.world.folder.rglob("services") if "web" in f.read_text()])[0]
        router.socket.unlink()
        router.ready()

        private = self.world.folder / "private"
        private.mkdir(0o700)
        self.world.process("second", BINARY, "run", router.file, "--machine", "a", "--socket", private / "a.sock")
        until(lambda: Client(private / "a.sock").close() is None, what="the second router")
        private.rename(self.world.folder / "gone")
        services.unlink()
        until(lambda: Client(private / "a.sock").close() is None, what="its new socket")
        self.assertEqual(private.stat().st_mode & 0o777, 0o700)
        until(lambda: "web" in services.read_text(), what="the list of services")


class Network(TestCase):
    """The router has a network and some files of /etc for itself."""

    def setUp(self):
        if why := Netns.why_not():
            self.skipTest(why)
        self.net = Netns({"a": "10.0.0.1"}, [])
        self.addCleanup(self.net.close)
        super().setUp()
        self.etc = {
            "hosts": self.world.write("hosts", "127.0.1.1 a\n"),
            "resolv.conf": self.world.write("resolv.conf", "nameserver 127.0.0.1\n"),
        }

    def inside(self, machine):
        mounts = "".join(f"mount --bind {path} /etc/{name} && " for name, path in self.etc.items())
        script = f'{mounts}cd {self.world.folder} && exec "$@"'
        return [*self.net.inside(machine), "unshare", "--mount", "sh", "-c", script, "sh"]

    def start(self, settings):
        file = self.world.write("d.yml", f"insecure: true\nmachines: {{a: {{{settings}}}}}\n")
        return self.world.router(file.name, "a", net=self)

    def there(self, work):
        return in_namespace(self.net.names["a"], work)

    def ip(self, words):
        return subprocess.check_output(["ip", "-n", self.net.names["a"], *words.split()], text=True)

    def accepts(self, *address):
        with self.there(socket.socket) as tcp:
            return tcp.connect_ex(address) == 0

    def resolve(self, name, server, **how):
        return self.there(lambda: dns.query.udp(dns.message.make_query(name, "A"), server, 10 * SLOW, **how)).answer

    def test_an_address_that_appears_later_is_used(self):
        router = self.start("listen: '10.0.0.2:9001', names: {listen: ['10.0.0.2:53'], answer: endpoints}").ready()
        self.assertIn("10.0.0.2:9001", run_jetway("doctor", socket=router.socket).stdout)
        router.signal(signal.SIGHUP)
        until(lambda: "reloaded" in router.text(), what="a reload meanwhile")
        self.ip("address add 10.0.0.2/32 dev lo")
        until(lambda: self.accepts("10.0.0.2", 9001) and self.accepts("10.0.0.2", 53), what="both listeners")

    def reload(self, router, settings, outcome="reloaded"):
        before = router.text().count(outcome)
        self.world.write("d.yml", f"insecure: true\nmachines: {{a: {{{settings}}}}}\n")
        router.signal(signal.SIGHUP)
        until(lambda: router.text().count(outcome) > before, what=outcome)

    def test_a_reload_widens_and_narrows_listeners_or_leaves_all_as_they_were(self):
        def settings(host):
            return (f"trusted_networks: [lo], listen: '{host}:9001', forwards: [{{listen: '{host}:7001', to: db}}], "
                    f"names: {{listen: ['{host}:53'], proxy: ['{host}:1080'], answer: endpoints}}")

        def open_at(host):
            return [port for port in ports if self.accepts(host, port)]

        ports = [53, 1080, 7001, 9001]
        router = self.start(settings("127.0.0.1")).ready()
        for port in 53, 1080:
            with self.there(lambda port=port: socket.create_server(("127.0.0.3", port))):
                self.reload(router, settings("0.0.0.0"), f"0.0.0.0:{port}: address already in use")
            self.assertEqual((open_at("127.0.0.1"), open_at("127.0.0.2")), (ports, []))
        self.reload(router, settings("0.0.0.0"))
        until(lambda: open_at("127.0.0.2") == ports, what="the wide listeners")
        self.reload(router, settings("127.0.0.1"))
        until(lambda: (open_at("127.0.0.1"), open_at("127.0.0.2")) == (ports, []), what="the narrow listeners")

    def test_a_listener_for_ipv6_hands_ipv4_over_and_takes_it_back(self):
        router = self.start("listen: '[::]:9001'").ready()
        for listen in "['0.0.0.0:9001', '[::]:9001']", "'[::]:9001'":
            self.reload(router, f"listen: {listen}")
            until(lambda: self.accepts("127.0.0.1", 9001), what="IPv4")

    def test_the_default_http_port_is_opened_when_it_is_free(self):
        with self.there(lambda: socket.create_server(("127.0.0.1", 7930))):
            self.start("").ready()
        until(lambda: self.accepts("127.0.0.1", 7930), what="the listener")

    def test_a_listener_warns_of_a_name_on_loopback_and_follows_it(self):
        router = self.start("listen: 'a:9001'").ready()
        self.assertIn("127.0.1.1", run_jetway("doctor", socket=router.socket).stdout)
        self.etc["hosts"].write_text("10.0.0.1 a\n")
        until(lambda: self.accepts("10.0.0.1", 9001) and not self.accepts("127.0.1.1", 9001), 20, "the move")

    def test_a_dns_answer_comes_from_the_address_that_was_asked(self):
        self.start("names: {listen: ['0.0.0.0:53', '[::]:54'], answer: endpoints}").ready()
        self.ip("address add fd00::1/128 dev lo nodad")
        self.assertTrue(self.resolve("ns.mesh.internal", "127.0.0.53"))
        self.assertTrue(self.resolve("ns.mesh.internal", "127.0.0.53", port=54))
        self.assertTrue(self.resolve("ns.mesh.internal", "fd00::1", port=54, source="::1"))

    def test_virtual_ips_are_saved_after_a_failure_and_keep_their_route(self):
        state = self.world.write("kept", "a file in the way")
        router = self.start(
            "state: kept, names: {listen: ['127.0.0.1:53'], doors: 10.99.0.0/24}, "
            "services: [{name: Db, address: 'tcp://127.0.0.1:53'}]"
        ).ready()
        self.needs_doors(router)
        address = until(lambda: self.resolve("db.mesh.internal", "127.0.0.1"), what="an address")[0][0]
        self.ip("route del local 10.99.0.0/24 table local")
        until(lambda: "can't save the addresses" in router.text(), what="the failure")
        state.unlink()
        until(lambda: (state / "doors").read_text() == f"{address} Db\n", what="the file")
        until(lambda: "10.99.0.0/24" in self.ip("route show table local"), what="the route")

    def test_a_router_answers_while_the_lookup_of_a_group_hangs(self):
        router = self.start("control_group: root").ready()
        pipe = self.world.folder / "group"
        os.mkfifo(pipe)
        subprocess.run(["nsenter", "-m", "-t", str(router.pid), "mount", "--bind", pipe, "/etc/group"], check=True)
        threads = len(os.listdir(f"/proc/{router.pid}/task"))
        router.signal(signal.SIGHUP)
        until(lambda: len(os.listdir(f"/proc/{router.pid}/task")) > threads, what="the lookup")
        self.assertEqual(router.ask("status")["machineId"], "a")
