"""The static files in a Debian 11 with systemd, and in roots there that have only BusyBox.

This is the part `static`. The file's name keeps it out of the part `packages`, since it needs a build for arm64.
"""

import atexit
import functools
import os
import platform
import re
import shutil
import tempfile
import unittest
from pathlib import Path

from tests.fixtures.systems.old_debian import unpack_debian_11
from tests.fixtures.systems.system import BINARY, PREFIX, ROOT, System, Unusable, check_tools, run, until

FILE = "/etc/jetway/deployment.yml"
NSSWITCH = "passwd: systemd files\ngroup: systemd files\nhosts: myhostname files dns\n"
FIPS_ONLY = "openssl_conf=a\n[a]\nproviders=b\nalg_section=d\n[b]\nfips=c\n[c]\nactivate=1\n[d]\nfips_mode=yes\n"


def temporary_folder() -> Path:
    folder = Path(tempfile.mkdtemp(prefix=PREFIX))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return folder


@functools.cache
def release_file(build: Path = BINARY.parents[1]) -> Path:
    folder = temporary_folder()
    run(["env", f"JETWAY_BUILD={build}", ROOT / "scripts/package", "--static", folder])
    return next(file for file in folder.iterdir() if os.access(file, os.X_OK))


@functools.cache
def debian_11() -> Path:
    root = temporary_folder() / "root"
    unpack_debian_11(root)
    for file in ("etc/resolv.conf", "etc/hosts"):
        shutil.copy(f"/{file}", root / file)
    packages = "systemd libnss-systemd libnss-myhostname dnsmasq-base openssl"
    install = "apt-get install --yes --no-install-recommends -o DPkg::Options::=--force-unsafe-io"
    run(["chroot", root, "sh", "-ec", f"apt-get update; {install} {packages}; apt-get clean"], timeout=900)
    (root / "etc/machine-id").write_text("")
    (root / "etc/nsswitch.conf").write_text(NSSWITCH)
    (root / "etc/resolv.conf").write_text("nameserver 127.0.0.1\n")
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n")
    return root


class InDebian11(unittest.TestCase):
    def setUp(self) -> None:
        try:
            check_tools()
        except Unusable as reason:
            self.skipTest(str(reason))
        self.system = System("systemd", name="hub", base=debian_11())
        self.addCleanup(self.system.close)
        self.bare = self.system.root / "bare"
        shutil.copy(release_file(), self.system.root / "jetway")

    def shell(self, commands: str) -> str:
        return str(self.system.shell(f"PATH=/usr/local/bin:$PATH; {commands}"))

    def refusal(self, command: str) -> str:
        return self.shell(f"! {command} 2>&1")

    def wait_for(self, command: str) -> None:
        until(lambda: self.system.succeeds(command), 120, command)

    def start_mesh(self, options: str = "") -> None:
        self.assertIn("Installed", self.shell("umask 077; /jetway install"))
        self.assertIn("The router runs", self.shell(f"jetway init --address hub.test:9001 {options}"))

    def make_busybox_root(self, program: Path) -> None:
        self.shell("mkdir /bare; cd /bare; mkdir bin etc tmp dev proc; mount -R /dev dev; mount -R /proc proc")
        shutil.copy("/bin/busybox", self.bare / "bin")
        shutil.copy(program, self.bare / "jetway")
        self.shell("chroot /bare /bin/busybox --install -s /bin")


class Joining(InDebian11):
    def join_and_serve(self, jetway: str, name: str, port: int) -> None:
        file, socket = f"/{name}/deployment.yml", f"--socket /{name}/socket"
        token = self.shell(f"jetway invite {name}").split()[-1]
        self.shell(f"{jetway} join {token} --file {file} --machine {name} --listen 127.0.0.1:{port}")
        self.shell(f"systemd-run {jetway} run {file} {socket}")
        self.wait_for(f"{jetway} status {socket}")
        self.shell(f"systemd-run {jetway} serve {name}-upper {socket} --exec 'tr a-z A-Z'")
        self.wait_for(f"/jetway services | grep {name}-upper")
        self.shell(f"jetway policy {name}-upper pool")
        self.assertEqual(self.shell(f"jetway request {name}-upper job --timeout 60s"), "JOB")

    def join_by_both_kinds_of_name(self, jetway: str, root: str) -> None:
        self.start_mesh()
        self.system.write(f"{root}/etc/hosts", "127.0.0.1 hub.test\n")
        self.join_and_serve(jetway, "by-file", 9002)
        self.system.write(f"{root}/etc/hosts", "")
        self.system.write(f"{root}/etc/resolv.conf", "nameserver 127.0.0.2\n")
        self.shell("dnsmasq --no-resolv --no-hosts -z -a 127.0.0.2 --local=/test/ --host-record=hub.test,127.0.0.1")
        self.join_and_serve(jetway, "by-dns", 9003)
        self.shell(f"{jetway} status --socket tcp://unknown.test:1 || [ $? = 4 ]")  # this reaches getaddrinfo()

    def test_debian_11_with_nss_modules_and_openssl_providers(self) -> None:
        self.system.write("/etc/ssl/openssl.cnf", FIPS_ONLY)
        self.join_by_both_kinds_of_name("/jetway", "")

    def test_busybox(self) -> None:
        self.make_busybox_root(release_file())
        self.join_by_both_kinds_of_name("chroot /bare /jetway", "/bare")
        token = self.shell("jetway invite 'agent-*' --ephemeral").split()[-1]
        agent = f"JETWAY_JOIN_TOKEN={token} chroot /bare /jetway agent"
        self.assertEqual(self.shell(f"{agent} -- /jetway request by-dns-upper job --timeout 60s"), "JOB")
        debug = "chroot /bare /jetway debug --socket /by-dns/socket"  # at a terminal, without terminfo and locales
        self.assertIn(
            "by-file-upper", self.shell(f"printf 'services\\nquit\\n' | TERM=xterm script -ec '{debug}' /log")
        )

    @unittest.skipUnless(platform.machine() == "x86_64", "the other tests run the file for arm64 here")
    def test_arm64_under_qemu_user(self) -> None:
        self.make_busybox_root(release_file(ROOT / "build/arm64"))
        qemu = "/usr/bin/qemu-aarch64"
        run(["cp", "--parents", qemu, *re.findall(r"/\S+", run(["ldd", qemu], check=False).stdout), self.bare])
        self.join_by_both_kinds_of_name(f"chroot /bare {qemu} /jetway", "/bare")


class Contents(InDebian11):
    def test_checksums_and_licences(self) -> None:
        checked = run(["env", "-C", release_file().parent, "sha256sum", "--check", "SHA256SUMS"]).stdout
        self.assertEqual(checked.count(": OK"), 2)
        licences = Path(f"{release_file()}.licences.txt").read_text()
        for source in ("glibc", "gcc", "openssl", "libuv1", "c-ares", "libedit", "ncurses", "spdlog", "node-d3"):
            self.assertIn(f"source package {source}", licences)
        self.assertIn("GNU LESSER GENERAL PUBLIC LICENSE", licences)

    def test_ca_bundles_of_other_distributions(self) -> None:
        self.make_busybox_root(release_file())
        self.shell("openssl req -x509 -nodes -keyout /key -out /ca -subj /CN=a -addext subjectAltName=IP:127.0.0.1")
        self.shell("systemd-run openssl s_server -accept 127.0.0.1:443 -key /key -cert /ca -www")
        self.wait_for("openssl s_client -connect 127.0.0.1:443")
        dial = "chroot /bare /jetway status --socket wss://127.0.0.1:443/"
        self.assertIn("certificate", self.refusal(dial))
        for bundle in ("ssl/certs/ca-certificates.crt", "pki/tls/certs/ca-bundle.crt", "ssl/ca-bundle.pem"):
            self.shell(f"rm -r /bare/etc; install -D /ca /bare/etc/{bundle}")
            self.assertRegex(self.refusal(dial), r"\b200\b")  # the server's page, which is no WebSocket
            self.assertIn("certificate", self.refusal(f"SSL_CERT_FILE=/dev/null {dial}"))

    def test_rights_name_accounts_that_only_an_nss_module_knows(self) -> None:
        self.shell("systemd-run -p Type=exec -p DynamicUser=yes -p User=app sleep infinity")
        rules = "{name: local, type: local, allow: {users: [app], groups: [app]}}"
        self.system.write(FILE, f"machines:\n  hub:\n    terminals: [{rules}]\n")
        self.shell("/jetway install; setpriv --reuid app jetway status")
        self.shell("setpriv --reuid nobody --regid app --clear-groups jetway status")
        self.shell("setpriv --reuid nobody jetway status || code=$?; [ $code = 6 ]")


class Installing(InDebian11):
    def test_an_upgrade_and_a_removal_keep_the_identity(self) -> None:
        files = "find /usr/local /etc/systemd/system ! -type d | sort; cat /etc/resolv.conf"
        before = self.shell(files)
        self.start_mesh("--names")
        self.assertEqual(self.shell("systemctl is-enabled jetway jetway.socket"), "enabled\nenabled")
        identity = f"sha256sum {FILE} /var/lib/jetway/certs/*.key"
        keys, socket = self.shell(identity), self.shell("stat -c %i /run/jetway/hub.sock")

        self.assertIn("Replaced", self.shell("echo newer >>/jetway; /jetway install"))
        self.shell("cmp /jetway /proc/$(systemctl show -P MainPID jetway)/exe; jetway install")
        self.assertEqual(self.shell("stat -c %i /run/jetway/hub.sock"), socket)
        self.shell("systemctl reload jetway; setpriv --reuid nobody jetway status")
        self.assertIn("stays disabled", self.shell("systemctl disable jetway.socket jetway; jetway install"))
        self.refusal("systemctl is-enabled jetway")

        self.shell("jetway uninstall")
        self.assertEqual(self.shell(files), before)
        self.refusal("pidof jetway")
        self.shell("/jetway install; jetway invite laptop")
        self.assertEqual(self.shell(identity), keys)

        self.shell("jetway uninstall --purge; /jetway uninstall --purge")
        left = self.shell("find /etc /var/lib /run /usr/local -name 'jetway*'")
        self.assertEqual(left, "/run/jetway-names.lock")  # removing a lock file would break the lock
        self.refusal("id jetway")

    def test_join_restarts_the_installed_router(self) -> None:
        file = "/issuer/deployment.yml"
        self.shell(f"/jetway init --address localhost:9002 --machine issuer --file {file}")
        self.shell(f"systemd-run -p Type=notify /jetway run {file} --socket /issuer/socket")
        token = self.shell(f"JETWAY_SOCKET=/issuer/socket /jetway invite hub --file {file}").split()[-1]
        self.assertIn("is connected", self.shell(f"/jetway install; jetway join {token} --listen 127.0.0.1:9001"))

    def test_a_refusal_installs_nothing(self) -> None:
        self.assertIn("sudo", self.refusal("setpriv --reuid nobody /jetway install"))
        self.make_busybox_root(release_file())
        self.assertIn("systemd doesn't run", self.refusal("chroot /bare /jetway install"))
        self.system.write(FILE, "machiness: {}\n")
        self.assertIn("jetway check", self.refusal("/jetway install"))
        self.system.write("/lib/systemd/system/jetway.service", "")
        for command in ("install", "uninstall --purge"):
            self.assertIn("package is installed", self.refusal(f"/jetway {command}"))
        self.assertEqual(self.shell("find /usr/local /etc/jetway -type f"), FILE)

    def test_install_fails_unless_its_router_runs(self) -> None:
        for program, error in (("/bin/false", "didn't start"), (f"/jetway run {FILE}", "overrides")):
            override = f"[Service]\nRestart=no\nExecStart=\nExecStart={program}\n"
            self.system.write("/etc/systemd/system/jetway.service.d/override.conf", override)
            self.assertIn(error, self.refusal("/jetway install"))
