"""The jobs of pools, crossed with the faults that nobody plans. job_faults.py says what must become of each job."""

import unittest

from tests.fixtures.harness import time_limit
from tests.fixtures.jobs.job_faults import (
    LONG,
    FaultTestCase,
    GivingUp,
    LongOutage,
    Outage,
    Pause,
    PowerLoss,
    Reboot,
    RouterKill,
    ToleratedOutage,
    WorkerKill,
    WorkerReboot,
)

MACHINES_OF_FAULT = {
    ToleratedOutage: ("caller", "hub", "worker", "receiver"),
    Outage: ("caller", "hub", "worker", "receiver"),
    Pause: ("caller", "hub", "worker", "receiver"),
    RouterKill: ("caller", "hub", "worker"),
    Reboot: ("caller", "hub"),
}
WORKER_LOSSES = (PowerLoss, LongOutage, WorkerReboot, WorkerKill, GivingUp)


def all_faults(is_direct):
    return [*(loss(is_direct=is_direct) for loss in WORKER_LOSSES),
            *(fault(machine, is_direct) for fault, machines in MACHINES_OF_FAULT.items() for machine in machines)]


@time_limit(600)
class Faults(FaultTestCase):
    def test_every_job_has_one_outcome_in_each_kind_of_fault(self):
        self.cross([LongOutage(), WorkerKill(), Outage("worker", is_direct=True), Pause("caller"), Reboot("hub"),
                    RouterKill("worker")])

    @unittest.skipUnless(LONG, "only with JETWAY_LONG=1")
    def test_all_faults_through_a_relay(self):
        self.cross(all_faults(is_direct=False))

    @unittest.skipUnless(LONG, "only with JETWAY_LONG=1")
    def test_all_faults_with_direct_links(self):
        self.cross(all_faults(is_direct=True))


if __name__ == "__main__":
    unittest.main()
