"""An ordinary user with sudo runs the README's first commands in a fresh Debian 11, in a clone of HEAD.

This is the part `build-env`. The file's name keeps it out of the part `packages`, since it builds everything again.
"""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.fixtures.systems.old_debian import unpack_debian_11
from tests.fixtures.systems.system import PREFIX, ROOT, run

# Makes the folder $0 the root of a new namespace. Its mounts are shared, as systemd's are, so leaked ones would show.
ENTER = """
mount --bind "$0" "$0"
cd "$0"
mount -t proc proc proc
mount --rbind /sys sys
mount --rbind /dev dev
pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /
"$@"
"""
# Kills the whole run as a power loss would, as soon as the file $1 exists.
INTERRUPT = """
./scripts/run --once &
sudo sh -c 'until [ -e "$0" ]; do kill -0 $1 || exit; sleep 0.1; done' "/var/cache/jetway-build/$1" $!
"""
KEYS_OF_2021 = "cd /usr/share/keyrings; rm *bookworm*; cat *bullseye* >debian-archive-keyring.gpg"
WITHOUT_NEW_MOUNTS = 'before=$(cat /proc/mounts); "$@"; [ "$(cat /proc/mounts)" = "$before" ]'


class Debian11:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.environment = {name: value for name, value in os.environ.items() if name.endswith("_proxy")}
        self.environment["PATH"] = "/usr/sbin:/usr/bin:/sbin:/bin"
        cache = ROOT / "build/release/CMakeCache.txt"
        if cache.exists() and "JETWAY_WERROR:BOOL=ON" in cache.read_text():
            self.environment["CI"] = "true"  # gives the flags of the cached objects

    def install(self) -> None:
        unpack_debian_11(self.root)
        for file in ("etc/resolv.conf", "etc/hosts"):
            shutil.copy(f"/{file}", self.root / file)
        shutil.copy(str(shutil.which("micromamba")), self.root / "usr/bin")
        self.as_root("sh", "-ec", "apt-get update; apt-get install --yes sudo ccache; useradd --create-home user")
        (self.root / "etc/sudoers.d/user").write_text("Defaults !fqdn\nuser ALL=(ALL) NOPASSWD: ALL\n")

    def clone(self) -> None:
        """The user also gets a copy of this machine's ccache, which saves most of the compiler's work."""
        home = self.root / "home/user"
        run(["git", "clone", "--no-hardlinks", ROOT, home / "jetway"])
        if shutil.which("ccache") and (cache := Path(run(["ccache", "-k", "cache_dir"]).stdout.strip())).exists():
            run(["cp", "--archive", "--reflink=auto", "-T", cache, home / ".ccache"], check=False)  # it may be in use
        self.as_root("chown", "--recursive", "user:", "/home/user")

    def as_root(self, *command: str) -> str:
        """Returns the output. All processes of the command end with it."""
        namespace = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-ec", ENTER, str(self.root)]
        done = subprocess.run(
            [*namespace, *command],
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        print(done.stdout, flush=True)
        if done.returncode != 0:
            raise AssertionError(f"{command} ended with {done.returncode}: {done.stdout[-4000:]}")
        return done.stdout

    def as_user(self, script: str, *arguments: str) -> str:
        user = ["setpriv", "--reuid=user", "--regid=user", "--init-groups"]
        login = ["env", "--chdir=/home/user/jetway", "HOME=/home/user", "PATH=/usr/bin:/bin"]
        return self.as_root(*user, *login, "sh", "-ec", script, "sh", *arguments)


@unittest.skipUnless(os.geteuid() == 0, "only root can start a Debian system")
class FromEmptyClone(unittest.TestCase):
    def test_the_demo_and_the_quick_tests_pass_after_failed_attempts(self) -> None:
        system = Debian11(Path(self.enterContext(tempfile.TemporaryDirectory(prefix=PREFIX))) / "root")
        system.install()
        system.clone()

        other_keys = "JETWAY_DEBIAN_KEYRING=/usr/share/keyrings/debian-archive-removed-keys.gpg"
        self.assertIn("signed by unknown key", system.as_user(f"! {other_keys} ./scripts/run --once"))
        system.as_user(INTERRUPT, "debian-12.partial/usr/bin/apt")
        system.as_root("sh", "-ec", KEYS_OF_2021)
        system.as_user(INTERRUPT, "debian-12/usr/bin/make")

        demo = system.as_user(WITHOUT_NEW_MOUNTS, "./scripts/run", "--once")
        self.assertIn("finishing an interrupted installation", demo)
        self.assertIn("mp4-encoder received the answer: gpu-server@machine-c: FRAME 1", demo)
        self.assertIn("release units: router", system.as_user(WITHOUT_NEW_MOUNTS, "./scripts/test", "--quick"))

        package = './scripts/package --static --arch "$(uname -m)" ~/out; ~/out/jetway-linux-"$(uname -m)" --version'
        self.assertRegex(system.as_user(package), r"\njetway \d")

        self.assertEqual(system.as_user("find ~ ! -user user"), "")
        system.as_user("rm -rf build; sudo rm -rf /var/cache/jetway-build; test -f README.md; test -c /dev/null")
