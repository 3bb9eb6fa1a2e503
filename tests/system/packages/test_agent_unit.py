"""The package's unit for agents, under a booted systemd."""

import unittest

from tests.fixtures.systems.system import System, jetway_packages, libraries_of, router_package, until

WORKER = "#!/bin/sh\njetway serve render --raw --jobs 2 --exec 'echo begun >&2; sleep 1; head -c 15000000 /dev/zero'\n"
CALLER = "until [ -e /run/enough ]; do jetway request render x --raw --timeout 5m | wc -c >>/run/sizes; done"
GPU_USER = """id && : <>/dev/gpu-render <>/dev/gpu-video && cp /bin/echo ~/program &&
exec jetway serve probe --exec '~/program works'
"""
TEMPORARY_USER = """exec jetway serve probe --files --exec 'cp /bin/stat "$TMPDIR/left-behind" &&
"$TMPDIR/left-behind" --file-system --format %T "$JETWAY_IN" >"$JETWAY_OUT"'
"""


class AgentUnit(unittest.TestCase):
    def wait_for(self, commands):
        try:
            until(lambda: self.system.succeeds(commands), 120, commands, every=0.2)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.system.shell('journalctl --lines 40')}") from None

    def setUp(self):
        package = router_package(jetway_packages())
        system = self.system = System("systemd", "iproute2", *libraries_of(package), name="hub")
        self.addCleanup(system.close)
        system.shell("sed -i '/^render:/d; /^video:/d' /etc/group /etc/gshadow")
        system.run("dpkg", "--install", *system.copy(package))

    def test_the_command_opens_the_devices_of_a_gpu_and_runs_a_program_from_its_home(self):
        system = self.system
        for group in "render", "video":  # each one is a /dev/null with the permissions of a GPU
            system.shell(f"mknod --mode 660 /dev/gpu-{group} c 1 3; chgrp {group} /dev/gpu-{group}")
        system.write("/opt/start.sh", GPU_USER)
        token = system.shell("jetway init --address 127.0.0.1:9001; jetway invite 'w-*' --ephemeral").split()[-1]
        system.write("/etc/jetway/agent.env", f"JETWAY_JOIN_TOKEN={token}\nJETWAY_AGENT_ARGS=-- sh /opt/start.sh\n")
        system.shell("systemctl start jetway-agent")
        self.wait_for("jetway request probe x | grep works")

    def test_temporary_files_are_on_disk_and_go_after_a_kill(self):
        system = self.system
        system.write("/opt/start.sh", TEMPORARY_USER)
        token = system.shell("""jetway init --address 127.0.0.1:9001; jetway policy probe pool
                                jetway invite 'w-*' --ephemeral""").split()[-1]
        system.write("/etc/jetway/agent.env", f"JETWAY_JOIN_TOKEN={token}\nJETWAY_AGENT_ARGS=-- sh /opt/start.sh\n")
        system.shell("systemctl start jetway-agent")
        self.assertEqual(system.shell("stat --file-system --format %T /tmp"), "tmpfs")  # as in Debian 13
        self.assertEqual(system.shell("echo x | jetway map probe"), system.shell("stat --file-system --format %T /var"))
        left = "find /var/tmp /var/lib/private -name left-behind -o -name 'jetway-files-*' | grep ."
        self.assertTrue(system.succeeds(left))
        system.shell("systemctl kill --signal KILL jetway-agent")
        self.wait_for(f"! {left}")

    def test_every_job_is_answered_while_the_unit_restarts(self):
        system = self.system
        system.write("/opt/start.sh", WORKER)
        token = system.shell("""tc qdisc add dev lo root tbf rate 50mbit burst 256k latency 100ms
                                jetway init --address 127.0.0.1:9001; jetway policy render pool wait=5m
                                jetway invite 'w-*' --ephemeral""").split()[-1]
        system.write("/etc/jetway/agent.env", f"JETWAY_JOIN_TOKEN={token}\nJETWAY_AGENT_ARGS=-- sh /opt/start.sh\n")
        system.shell("chmod 600 /etc/jetway/agent.env; touch /run/sizes; systemctl start jetway-agent")
        for number in range(3):
            system.run("systemd-run", f"--unit=caller{number}", "sh", "-c", CALLER)
        # The unit's own mode needs no reruns. The default of systemd kills the jobs' commands.
        for mode, reruns in (("mixed", 0), ("control-group", 5)):
            system.write("/etc/systemd/system/jetway-agent.service.d/mode.conf", f"[Service]\nKillMode={mode}\n")
            system.shell(f"systemctl daemon-reload; jetway policy render reruns={reruns}")
            for _ in range(3):
                self.wait_for(f"[ $(wc -l </run/sizes) -gt {int(system.shell('wc -l </run/sizes')) + 2} ]")
                self.wait_for("pidof sleep")
                system.shell("systemctl restart jetway-agent")
        system.shell("touch /run/enough")
        self.wait_for("! systemctl is-active 'caller*'")
        sizes, log = system.shell("cat /run/sizes").split(), system.shell("journalctl -u jetway-agent -u 'caller*'")
        print("jobs:", len(sizes), "attempts:", log.count("begun"))
        self.assertEqual(set(sizes), {"15000000"}, log)
        self.assertNotRegex(log, "dropped|Failed with")
        self.assertIn("/run/jetway-agent/agent.sock", system.shell("jetway status 2>&1"))
        system.shell(f"jetway dismiss --token {token}")
        self.wait_for('[ "$(systemctl is-active jetway-agent)" = inactive ]')
