"""A small Internet of network namespaces, with NAT gateways. Nothing leads out of it."""

import contextlib
import os
import subprocess

NAT = """\
table ip nat { chain out { type nat hook postrouting priority 100; oifname "wan" masquerade; }; }
table ip filter { chain in { type filter hook forward priority 0; iifname "wan" ct state new drop; }; }
"""


def ip(*arguments):
    subprocess.run(["ip", *map(str, arguments)], check=True)


def nft(namespace, rules):
    subprocess.run(["ip", "netns", "exec", namespace, "nft", "--file", "-"], input=rules, text=True, check=True)


class Internet:
    def __init__(self):
        self._names = []
        self._gateways = {}
        self._core = self._namespace("core")
        ip("-n", self._core, "link", "add", "core", "up", "type", "bridge")

    def _namespace(self, role, pid=None):
        name = f"jetway-{os.getpid()}-{role}"
        ip("netns", *(("add", name) if pid is None else ("attach", name, pid)))
        self._names.append(name)
        return name

    def connect(self, pid, number, *, behind_nat, site=None, random_ports=False):
        """Connects the namespace of a process, and returns its public address.

        Machines of one `site` share a NAT. All sites use the same private range, as homes and offices do."""
        machine = self._namespace(f"machine{number}", pid)
        if not behind_nat:
            return self._plug(machine, number)
        gateway, public, machines = self._gateways.get(site) or self._gateway(number, random_ports)
        self._gateways[site or number] = gateway, public, machines + 1
        ip("-n", gateway, "link", "add", f"lan{number}", "up", "master", "lan", "type", "veth",
           "peer", "name", "eth0", "netns", machine)
        self._up(machine, "eth0", f"192.168.1.{2 + machines}/24")
        ip("-n", machine, "route", "add", "default", "via", "192.168.1.1")
        return public

    def unplug(self, number):
        """The public machine or the gateway with this number falls silent."""
        ip("-n", self._core, "link", "set", f"port{number}", "down")

    def plug_in(self, number):
        ip("-n", self._core, "link", "set", f"port{number}", "up")

    @contextlib.contextmanager
    def cut(self, number, address):
        """The gateway with this number silently drops all packets from and to a public address."""
        gateway = f"jetway-{os.getpid()}-nat{number}"
        nft(gateway, f"""table ip cut {{ chain arriving {{ type filter hook prerouting priority -300
            ip saddr {address} drop; ip daddr {address} drop; }}; }}""")
        yield
        nft(gateway, "delete table ip cut")

    def _plug(self, namespace, number):
        ip("-n", self._core, "link", "add", f"port{number}", "up", "master", "core", "type", "veth",
           "peer", "name", "wan", "netns", namespace)
        self._up(namespace, "wan", f"198.51.100.{number}/24")
        return f"198.51.100.{number}"

    def _gateway(self, number, random_ports):
        gateway = self._namespace(f"nat{number}")
        public = self._plug(gateway, number)
        ip("-n", gateway, "link", "add", "lan", "type", "bridge")
        self._up(gateway, "lan", "192.168.1.1/24")
        ip("netns", "exec", gateway, "sysctl", "--quiet", "net.ipv4.ip_forward=1")
        nft(gateway, NAT.replace("masquerade", "masquerade random") if random_ports else NAT)
        return gateway, public, 0

    @staticmethod
    def _up(namespace, device, address):
        ip("-n", namespace, "address", "add", address, "dev", device)
        ip("-n", namespace, "link", "set", device, "up")

    def close(self):
        for name in self._names:
            ip("netns", "delete", name)
