"""Makes a joined mesh of network namespaces, and starts VPNs between its machines, with their defaults.

`hosts` has each machine's address in the VPN.
"""

import contextlib
import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from tests.fixtures import harness
from tests.fixtures.meshes.sites import SiteMesh

from .processes import installed


@contextlib.contextmanager
def joined_mesh() -> Iterator[SiteMesh]:
    world = harness.World()
    try:
        yield SiteMesh(world)
    finally:
        for fault in world.close():
            print(fault)


def start_nebula(mesh: SiteMesh, hosts: dict[str, str]) -> list[harness.Process]:
    """Each machine is told the other's address, so it needs no lighthouse."""
    folder = mesh.world.folder
    subprocess.run([installed("nebula-cert", "nebula"), "ca", "-name", "bench"], cwd=folder, check=True)
    processes = []
    for name, host in hosts.items():
        subprocess.run(["nebula-cert", "sign", "-name", name, "-ip", f"{host}/24"], cwd=folder, check=True)
        anything = [{"port": "any", "proto": "any", "host": "any"}]
        settings = mesh.world.write(f"nebula-{name}.yml", json.dumps({
            "pki": {"ca": f"{folder}/ca.crt", "cert": f"{folder}/{name}.crt", "key": f"{folder}/{name}.key"},
            "static_host_map": {there: [f"{mesh.network.addresses[other]}:4242"]
                                for other, there in hosts.items() if other != name},
            "listen": {"host": "0.0.0.0", "port": 4242},
            "firewall": {"outbound": anything, "inbound": anything}}))
        processes.append(mesh.world.process("nebula", *mesh.network.inside(name), "nebula", "-config", settings))
        harness.until(lambda name=name, host=host: host in mesh.network.run(name, "ip", "address"))
    return processes


def start_wireguard(mesh: SiteMesh, hosts: dict[str, str]) -> None:
    wg = installed("wg", "wireguard-tools")
    program = shutil.which("wireguard-go") or installed("wireguard", "wireguard-go")  # its name in Debian 12
    keys = {name: subprocess.check_output([wg, "genkey"], text=True) for name in hosts}
    for number, (name, host) in enumerate(hosts.items()):
        device = f"wg{os.getpid()}-{number}"  # all namespaces share the folder of the control sockets
        mesh.world.process("wireguard", *mesh.network.inside(name), program, "-f", device)
        harness.until(Path(f"/run/wireguard/{device}.sock").exists)
        settings = ["listen-port", "51820", "private-key", mesh.world.write(f"{name}.wg", keys[name])]
        for other in hosts.keys() - {name}:
            settings += ["peer", subprocess.check_output([wg, "pubkey"], input=keys[other], text=True).strip(),
                         "allowed-ips", hosts[other], "endpoint", f"{mesh.network.addresses[other]}:51820"]
        mesh.network.run(name, wg, "set", device, *settings)
        mesh.network.run(name, "ip", "address", "add", f"{host}/24", "dev", device)
        mesh.network.run(name, "ip", "link", "set", device, "up")
