"""The header of the PROXY protocol, as its specification and nginx read it: docs/security.md."""

import os
import shutil
import socket
import struct
import unittest

from tests.fixtures.harness import until
from tests.fixtures.meshes.access_mesh import AccessMesh, read_exactly

NGINX = shutil.which("nginx", path=os.environ["PATH"] + ":/usr/sbin")
PP2_TYPE_SSL, PP2_SUBTYPE_SSL_VERSION, PP2_SUBTYPE_SSL_CN = 0x20, 0x21, 0x22
OLD_TLS = "openssl_conf = top\n[top]\nssl_conf = ssl\n[ssl]\nsystem_default = all\n[all]\nMaxProtocol = TLSv1.2\n"


def tlvs_of(data):
    found = {}
    while data:
        kind, size = struct.unpack_from(">BH", data)
        found[kind], data = data[3 : 3 + size], data[3 + size :]
        assert len(found[kind]) == size
    return found


class ProxyHeader(AccessMesh):
    def test_the_field_for_tls_has_the_version_of_the_callers_tunnel(self):
        service = self.echo_server().replace("}]", ", proxy_protocol: true}]")
        self.deployment("access: {db: {call: [a, c, x], offer: [c]}}", c=service)
        self.start("bac")
        old_tls = {"OPENSSL_CONF": str(self.world.write("openssl.cnf", OLD_TLS))}
        self.routers["x"] = self.world.router(self.file, "x", env=old_tls).ready()
        for caller, version in ("a", b"TLSv1.3"), ("c", b"TLSv1.3"), ("x", b"TLSv1.2"):
            self.sees(self.routers[caller], "db")
            connection = self.connect(caller)
            body = read_exactly(connection, struct.unpack(">H", read_exactly(connection, 16)[14:])[0])
            ssl = tlvs_of(body[12:])[PP2_TYPE_SSL]
            self.assertEqual(ssl[:5], b"\x07\0\0\0\0")
            self.assertEqual(tlvs_of(ssl[5:]), {PP2_SUBTYPE_SSL_VERSION: version, PP2_SUBTYPE_SSL_CN: caller.encode()})

    @unittest.skipUnless(NGINX, "missing: nginx")
    def test_nginx_understands_the_header_also_in_health_checks(self):
        folders = " ".join(f"{kind}_temp_path tmp;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        file = self.world.write("nginx.conf", f"""
            daemon off; master_process off; pid nginx.pid; events {{}}
            http {{
                access_log off; {folders}
                server {{ listen {self.address("server")} proxy_protocol; return 200 $proxy_protocol_port; }}
            }}""")
        self.world.process("nginx", NGINX, "-e", "stderr", "-p", self.world.folder, "-c", file)
        until(lambda: socket.create_connection(self.at["server"]).close() or True)
        self.deployment(c=f"services: [{{name: db, address: 'http://{self.address('server')}', "
                          "proxy_protocol: true, check: {http: /}}]")
        a, _, _ = self.start()
        self.sees(a, "db")
        connection = self.connect("a")
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        self.assertTrue(read_exactly(connection, 1000).endswith(b"\r\n\r\n%d" % connection.getsockname()[1]))


if __name__ == "__main__":
    unittest.main()
