"""The example of a program with a router inside, as a machine of a mesh."""

from tests.fixtures.harness import BINARY, TestCase, free_addresses, run_jetway, until

EXAMPLE = BINARY.parents[1] / "clients/embedded/jetway-embedded"


class Embedded(TestCase):
    def test_its_service_answers_another_machine_and_its_own_socket(self):
        ((host, (port,)),) = free_addresses(1)
        link = f'{{name: to-b, type: network, address: "{host}:{port}"}}'
        file = self.world.write("mesh.yml", f"machines: {{a: {{terminals: [{link}]}}, b: {{}}}}\n")
        (b,) = self.world.routers(file, ["b"])
        socket = self.world.folder / "a.sock"
        self.world.process("example", EXAMPLE, file, "a", socket)
        until(lambda: b.ways("greeter"), 30, "the route")
        self.assertEqual(b.client().request("greeter", "Ada").data, "hello, Ada")
        self.assertEqual(run_jetway("request", "greeter", "Bob", socket=socket).stdout, "hello, Bob\n")
