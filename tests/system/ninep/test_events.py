"""The files `log`, `event` and `events` show the same events as the control request `events`, with the same numbers."""

import unittest

from tests.fixtures.ninep.routers import OneRouter


class Events(OneRouter):
    def known(self, after):
        """The events of the control request, in the format in which the files' lines begin."""
        events = self.router.ask("events", after=after, limit=1000)["events"]
        return [f"{event['number']} {event['event']} " + "".join(f"{key}=" for key in list(event["fields"])[:1])
                for event in events]

    def follow(self, client, fid, until):
        """Reads lines from an open file, until one contains `until`."""
        text = ""
        while until not in text:
            text += client.pread(fid).decode()
        return text.splitlines()

    def same(self, lines, known):
        self.assertGreater(len(lines), 0)
        self.assertLessEqual(len(lines), len(known))
        for line, event in zip(lines, known):
            self.assertTrue((line + " ").startswith(event), f"{lines}\n{known}")

    def test_the_files_show_the_events_of_the_control_request(self):
        for dialect in ("9P2000", "9P2000.L"):
            client = self.client(dialect)
            newest = self.router.ask("events", limit=1)["next"]
            files = [client.open(f"/route/{name}") for name in ("event", "events")]
            for service in ("one", "two", "last"):
                self.tell(f"register {service} tcp://127.0.0.1:1", f"deregister {service} tcp://127.0.0.1:1")
            for fid in files:
                self.same(self.follow(client, fid, "service=last"), self.known(after=newest))
            log = client.read("/route/log").decode().splitlines()
            self.same(log, self.known(after=0))
            self.assertTrue(any("service=last" in line for line in log), log)


if __name__ == "__main__":
    unittest.main()
