"""How many large items cross at once, on simulated lines."""

import statistics
import unittest

from jetway.map_turns import Turns


def usual_width(callers_line, workers_line):
    """The lines carry so many bytes in a tenth of a second."""
    turns, active, widths = Turns(), [], []
    turns.round_trip = 0.08
    for tick in range(3000):
        while len(active) < 8 and turns.admits(active, tick / 10):
            active.append(5_000_000)
        widths.append(len(active))
        step = min(workers_line, callers_line // len(active))
        turns.arrived += step * len(active)
        active = [left - step for left in active if left > step]
    return statistics.median(widths)


class TurnsTest(unittest.TestCase):
    def test_items_cross_the_callers_thin_line_one_after_another(self):
        self.assertEqual(usual_width(60_000, 10**9), 1)

    def test_the_thin_lines_of_workers_are_used_at_once(self):
        self.assertEqual(usual_width(10**9, 60_000), 8)
