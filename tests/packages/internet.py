"""A small Internet of network namespaces, with NAT gateways. Nothing leads out of it."""

import os
import subprocess

NAT = """\
table ip nat { chain out { type nat hook postrouting priority 100; oifname "wan" masquerade; }; }
table ip filter { chain in { type filter hook forward priority 0; iifname "wan" ct state new drop; }; }
"""


def ip(*arguments):
    subprocess.run(["ip", *map(str, arguments)], check=True)


class Internet:
    def __init__(self):
        self._names = []
        self._core = self._namespace("core")
        ip("-n", self._core, "link", "add", "core", "up", "type", "bridge")

    def _namespace(self, role, pid=None):
        name = f"jetway-{os.getpid()}-{role}"
        ip("netns", *(("add", name) if pid is None else ("attach", name, pid)))
        self._names.append(name)
        return name

    def connect(self, pid, number, *, behind_nat):
        """Connects the namespace of a process, and returns its public address. Each NAT has a range of its own."""
        machine, public = self._namespace(f"machine{number}", pid), f"198.51.100.{number}"
        edge = self._namespace(f"nat{number}") if behind_nat else machine
        ip("-n", self._core, "link", "add", f"port{number}", "up", "master", "core", "type", "veth",
           "peer", "name", "wan", "netns", edge)
        self._up(edge, "wan", f"{public}/24")
        if behind_nat:
            ip("-n", edge, "link", "add", "lan", "type", "veth", "peer", "name", "eth0", "netns", machine)
            self._up(edge, "lan", f"192.168.{number}.1/24")
            self._up(machine, "eth0", f"192.168.{number}.2/24")
            ip("-n", machine, "route", "add", "default", "via", f"192.168.{number}.1")
            ip("netns", "exec", edge, "sysctl", "--quiet", "net.ipv4.ip_forward=1")
            subprocess.run(["ip", "netns", "exec", edge, "nft", "--file", "-"], input=NAT, text=True, check=True)
        return public

    @staticmethod
    def _up(namespace, device, address):
        ip("-n", namespace, "address", "add", address, "dev", device)
        ip("-n", namespace, "link", "set", device, "up")

    def close(self):
        for name in self._names:
            ip("netns", "delete", name)
