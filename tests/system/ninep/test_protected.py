"""Access rules for 9P servers under /svc: docs/security.md."""

import unittest

from tests.fixtures.harness import run_jetway, until
from tests.fixtures.meshes.access_mesh import AccessMesh
from tests.fixtures.ninep.instance9p import Instance


class Protected(AccessMesh):
    def test_a_router_that_could_dial_the_server_obeys_a_new_rule(self):
        instance = Instance("one")
        self.addCleanup(instance.kill)
        db = f"services: [{{name: db, address: '{instance.registered}'}}]"
        self.deployment("", c=db)
        a, c, x = self.start()

        def reads(router):
            return run_jetway("9p", "read", "/svc/db/who", socket=router.socket).stdout == "one"
        for router in (a, c, x):
            until(lambda router=router: reads(router))
        self.deployment(c=db)
        self.reload(a, c, x)
        until(lambda: reads(a))
        self.assertEqual((reads(c), reads(x)), (False, False))
        self.assertEqual(sorted(row["service"] for row in a.ask("streams")["streams"]), ["db", "router"])
        self.sees(a, "db")


if __name__ == "__main__":
    unittest.main()
