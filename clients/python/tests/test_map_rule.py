"""MapRule against the cases that all languages share."""

import json
import unittest
from collections import defaultdict
from pathlib import Path

from jetway.map_rule import History, MapRule

TABLE = Path(__file__).resolve().parents[2] / "conformance/map_rule.json"
OPTIONS = {"retries": "retries", "lossesMax": "losses_max", "retriesRejected": "retries_rejected"}


class MapRuleTest(unittest.TestCase):
    def test_it_decides_as_the_table_says(self):
        for case in json.loads(TABLE.read_text()):
            with self.subTest(case["name"]):
                self.play(case)

    def play(self, case):
        rule = MapRule(**{OPTIONS[name]: value for name, value in case.get("options", {}).items()})
        items, milliseconds = defaultdict(History), 1_000_000
        for number, (verb, *words) in enumerate(case["steps"]):
            now, step = milliseconds / 1000, f"step {number}: {verb} {words}"
            if verb == "wait":
                milliseconds += words[0]
            elif verb == "joined":
                rule.on_joined(*words, now)
            elif verb == "left":
                rule.on_left(*words, now)
            elif verb == "placed":
                rule.on_placed(items[words[0]], words[1])
            elif verb == "attempt":
                self.assertEqual(items[words[0]].attempt, words[1], step)
            else:
                decide = {"mayRun": rule.may_run, "ended": rule.on_ended}[verb]
                self.assertEqual(decide(items[words[0]], *words[1:-1], now), words[-1], step)
