"""Services have names and addresses of their own. The machine's own servers stay where they are."""

import shutil
import subprocess
import sys
import unittest

from tests.fixtures.meshes.square import BINARY, CURL_RESET, POSTGRES, Square, until


class Names(Square):
    by_name = True

    def at_a(self, name, port, *command):
        """Starts a server on machine a that listens at all of its addresses."""
        server = self.world.process(name, *self.net.inside("a"), *command)
        server.expected = (0, 1, -15)
        until(lambda: self.run_at("a", "ss", "-Hltn", f"sport = :{port}"), 20, name)
        return server

    def where(self, host):
        """The address of the machine where an SSH server runs."""
        return self.run_at("a", "ssh", *self.keys, host, "ip -4 -o addr show scope global").split()[3]

    def test_each_name_leads_to_its_service(self):
        folder = self.world.folder / "web"
        folder.mkdir()
        (folder / "index.html").write_text("hello\n")
        self.serve_nginx(folder)
        self.serve_ssh()
        sshd = self.at_a("own-sshd", 22, *self.sshd("0.0.0.0"))
        self.start()
        self.assertEqual(self.run_at("a", "curl", "--silent", "--fail", "http://web/"), "hello\n")
        for _ in range(2):
            self.assertEqual((self.where("ssh"), self.where("127.0.0.1")), ("10.0.0.3/32", "10.0.0.1/32"))
            sshd.signal(15)
            sshd.wait()
            sshd = self.at_a("own-sshd", 22, *self.sshd("0.0.0.0"))  # while doors are open
        other = subprocess.run([*self.net.inside("a"), "curl", "--silent", "http://web:81/"], check=False)
        self.assertIn(other.returncode, CURL_RESET, "at another port, the connection breaks")

    def test_psql_with_a_database_of_its_own(self):
        self.serve_postgres()
        own = self.world.folder / "own"
        shutil.copytree(self.world.folder / "postgres", own, ignore=shutil.ignore_patterns("postmaster.*"))
        self.run_at("a", "chown", "-R", "postgres", own)
        (own / "postmaster.opts").unlink(missing_ok=True)
        self.at_a("own-postgres", 5432, "setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups",
                  POSTGRES / "postgres", "-D", own, "-c", "listen_addresses=0.0.0.0", "-c", "unix_socket_directories=",
                  "-c", "fsync=off")
        self.start()
        for host, folder in (("db", "postgres"), ("c.db", "postgres"), ("127.0.0.1", "own")):
            self.assertEqual(self.run_at("a", "psql", "-h", host, "-U", "postgres", "-Atc", "SHOW data_directory"),
                             f"{self.world.folder / folder}\n", host)

    def test_a_service_that_moves_keeps_its_address(self):
        folder = self.world.folder / "web"
        folder.mkdir()
        (folder / "index.html").write_text("from c\n")
        self.serve_nginx(folder)
        self.start()
        address = self.run_at("a", "getent", "ahostsv4", "web").split()[0]
        fetch = [*self.net.inside("a"), "curl", "--silent", "--fail", "--max-time", "1", f"http://{address}/"]
        self.assertEqual(subprocess.check_output(fetch, text=True), "from c\n")
        other = self.world.folder / "other"
        other.mkdir()
        (other / "index.html").write_text("from d\n")
        server = self.world.process("other", *self.net.inside("d"), sys.executable, "-m", "http.server", "80",
                                    "--bind", "127.0.0.1", "--directory", other)
        server.expected = (-15,)
        until(lambda: self.run_at("d", "ss", "-Hltn", "sport = :80"), 20, "the other server")
        self.run_at("d", BINARY, "register", "web", "tcp://127.0.0.1:80", "--socket", self.routers["d"].socket)
        self.run_at("c", BINARY, "drain", "web", "--socket", self.routers["c"].socket)
        until(lambda: subprocess.run(fetch, capture_output=True, text=True, check=False).stdout == "from d\n", 1,
              "an answer from the other machine")


if __name__ == "__main__":
    unittest.main()
