"""A small Internet of network namespaces, with NAT gateways. Nothing leads out of it."""

import contextlib
import os
import subprocess
from collections.abc import Iterator

NAT = """\
table ip nat { chain out { type nat hook postrouting priority 100; oifname "wan" masquerade; }; }
table ip filter { chain in { type filter hook forward priority 0; iifname "wan" ct state new drop; }; }
"""
FIREWALL = 'table ip filter { chain own { type filter hook input priority 0; iifname "wan" drop; }; }'


def ip(*arguments):
    subprocess.run(["ip", *map(str, arguments)], check=True)


def mac(number: int) -> str:
    return f"02:00:00:00:00:{number:02x}"


def nft(namespace, rules):
    subprocess.run(["ip", "netns", "exec", namespace, "nft", "--file", "-"], input=rules, text=True, check=True)


class Internet:
    def __init__(self, *, drops_unsolicited=False):
        """By default, a gateway answers an unsolicited SYN with a reset, which prevents most direct links."""
        self._rules = NAT + (FIREWALL if drops_unsolicited else "")
        self._names = []
        self._gateways = {}
        self._lans = {}  # the gateway and the address of each machine behind NAT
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
        public = f"198.51.100.{number}"
        if behind_nat:
            gateway, public, machines = self._gateways.get(site) or self._gateway(number, random_ports)
            self._gateways[site or number] = gateway, public, machines + 1
            self._lans[number] = gateway, f"192.168.1.{2 + machines}/24"
        self.attach(pid, number)
        return public

    def attach(self, pid: int, number: int) -> None:
        """Gives a machine its network card, with the same addresses after each boot."""
        machine = self._namespace(f"machine{number}", pid)
        if number not in self._lans:
            self._plug(machine, number)
            return
        gateway, address = self._lans[number]
        ip("-n", gateway, "link", "add", f"lan{number}", "up", "master", "lan", "type", "veth",
           "peer", "name", "eth0", "address", mac(number), "netns", machine)
        self._up(machine, "eth0", address)
        ip("-n", machine, "route", "add", "default", "via", "192.168.1.1")

    def detach(self, number: int) -> None:
        """Removes a machine's network card, so that no FIN or RST leaves it when its processes die."""
        machine = f"jetway-{os.getpid()}-machine{number}"
        ip("-n", machine, "link", "delete", "eth0" if number in self._lans else "wan")
        ip("netns", "delete", machine)
        self._names.remove(machine)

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

    @contextlib.contextmanager
    def lossy(self, number: int, percent: int) -> Iterator[None]:
        """The gateway with this number drops packets at random, in both directions."""
        gateway = f"jetway-{os.getpid()}-nat{number}"
        nft(gateway, f"""table ip lossy {{ chain passing {{ type filter hook forward priority -1
            numgen random mod 100 < {percent} drop; }}; }}""")
        yield
        nft(gateway, "delete table ip lossy")

    def forget(self, number: int) -> None:
        """The gateway with this number forgets all connections, and silently drops their further packets."""
        gateway = f"jetway-{os.getpid()}-nat{number}"
        ip("netns", "exec", gateway, "sysctl", "--quiet", "net.netfilter.nf_conntrack_tcp_loose=0")
        nft(gateway, """table ip strict { chain arriving { type filter hook prerouting priority 0
            ip daddr 198.51.100.0/24 ct state invalid drop; }; }""")
        subprocess.run(["ip", "netns", "exec", gateway, "conntrack", "--flush"], check=True, capture_output=True)

    def _plug(self, namespace, number):
        ip("-n", self._core, "link", "add", f"port{number}", "up", "master", "core", "type", "veth",
           "peer", "name", "wan", "address", mac(number), "netns", namespace)
        self._up(namespace, "wan", f"198.51.100.{number}/24")
        return f"198.51.100.{number}"

    def _gateway(self, number, random_ports):
        gateway = self._namespace(f"nat{number}")
        public = self._plug(gateway, number)
        ip("-n", gateway, "link", "add", "lan", "address", mac(0), "type", "bridge")
        self._up(gateway, "lan", "192.168.1.1/24")
        ip("netns", "exec", gateway, "sysctl", "--quiet", "net.ipv4.ip_forward=1")
        nft(gateway, self._rules.replace("masquerade", "masquerade random") if random_ports else self._rules)
        return gateway, public, 0

    @staticmethod
    def _up(namespace, device, address):
        ip("-n", namespace, "address", "add", address, "dev", device)
        ip("-n", namespace, "link", "set", device, "up")

    def close(self):
        for name in self._names:
            ip("netns", "delete", name)
