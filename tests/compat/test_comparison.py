"""The comparison of two surfaces accepts additions, and nothing else."""

import pathlib
import shutil
import tempfile
import unittest

from tests.compat.surface import commands, facts, parts, sources, svc
from tests.fixtures.harness import ROOT, time_limit

HERE = pathlib.Path(__file__).resolve().parent
RELEASE = "4a35586"


def changes_after(part, before, after):
    """The changes if the record's text is edited."""
    text = (HERE / RELEASE / f"surface/{part}.txt").read_text()
    assert before in text, before
    return facts.changes(facts.from_text(text), facts.from_text(text.replace(before, after, 1)))


class Changes(unittest.TestCase):
    def test_a_removed_flag(self):
        self.assertEqual(changes_after("commands", "    --days = value\n", ""), ["[jetway certs] --days: is gone"])

    def test_a_changed_default(self):
        self.assertEqual(
            changes_after("settings", "hop_limit default = 32", "hop_limit default = 16"),
            ["[deployment file: settings] hop_limit default: was `32`, is now `16`"],
        )

    def test_a_moved_column(self):
        self.assertEqual(
            changes_after("svc", "5 = hops\n    column 6 = cost", "5 = cost\n    column 6 = hops"),
            [
                "[/svc/route/routes] column 5: was `hops`, is now `cost`",
                "[/svc/route/routes] column 6: was `cost`, is now `hops`",
            ],
        )

    def test_other_breaks(self):
        for part, before, after in (
            ("commands", "requires = --address", "requires = --address --machine"),
            ("settings", "hop_limit maximum = 255", "hop_limit maximum = 64"),
            ("settings", "limits.queue minimum = 1KiB", "limits.queue minimum = 1MiB"),
            ("json", ".machineId = text", ".machineId = null"),
            ("svc", "begins = c.1 up 2 11", "begins = c.1 up 11 2"),
        ):
            self.assertTrue(changes_after(part, before, after), after)

    def test_additions(self):
        for part, before, after in (
            ("commands", "--days = value", "--days = value\n    --weeks = value"),
            ("commands", "requires = --address", "requires"),
            ("settings", "names.ttl maximum = 24h", "names.ttl maximum = 1500m"),
            ("json", "heldMs = null", "heldMs = number"),
            ("svc", "column 10 = health", "column 10 = health\n    column 11 = age"),
            ("svc", "begins = c.1 up 2 11 1 - -", "begins = c.1 up 2 11 1 - - more"),
        ):
            self.assertEqual(changes_after(part, before, after), [], after)


class Corrections(unittest.TestCase):
    CHANGE = "[jetway lookup nobody] exit code: was `0`, is now `1`"

    def test_an_unlisted_change_is_shown_with_what_to_do(self):
        text = facts.complaint(RELEASE, "errors", [self.CHANGE], [])
        for expected in (self.CHANGE, "Restore the old behaviour", f"`{RELEASE} errors: REASON`"):
            self.assertIn(expected, text)

    def test_an_entry_allows_exactly_its_change(self):
        text = f"# A comment.\n\n{RELEASE} errors: A reason\nin two lines.\n{self.CHANGE}\n"
        listed = facts.read_corrections(text)[RELEASE, "errors"]
        self.assertEqual(facts.complaint(RELEASE, "errors", [self.CHANGE], listed), "")
        self.assertIn("breaks", facts.complaint(RELEASE, "errors", [self.CHANGE.replace("`1`", "`2`")], listed))

    def test_a_stale_entry_fails(self):
        self.assertIn(f"Remove them there:\n\n{self.CHANGE}", facts.complaint(RELEASE, "errors", [], [self.CHANGE]))

    def test_an_entry_needs_a_reason_and_a_change(self):
        for text in (f"{RELEASE} errors:\n{self.CHANGE}", self.CHANGE, f"{RELEASE} errors: A reason."):
            self.assertRaises(ValueError, facts.read_corrections, text)


class Recognition(unittest.TestCase):
    def test_columns_are_named_by_their_values(self):
        before = {"name": "a b", "hops": 2, "cost": 7, "ageMs": 100, "tags": [], "isUp": True}
        after = {**before, "ageMs": 120}
        for line, names in (
            ("a_b 2 7 110 - true", ["name", "hops", "cost", "ageMs", "tags", "isUp"]),
            ("a_b 7 2", ["name", "cost", "hops"]),
            ("a_b 99 2", ["name", None, "hops"]),
        ):
            self.assertEqual(svc.name_columns([(line.split(), before, after)]), names)

    def test_the_parser_reveals_hidden_options(self):
        found = [commands.probe_hidden("jetway run", flag) for flag in ("--parent", "--insecure", "--parents")]
        self.assertEqual(found, ["value", "switch", None])


@time_limit(180)
class Clients(unittest.TestCase):
    """Each test edits a copy of a client, in another place than the original."""

    def new_changes(self, part, marker, edits):
        original = sources.find(ROOT, marker).parents[1]
        copy = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "moved/client")
        shutil.copytree(original, copy, ignore=shutil.ignore_patterns("node_modules", "dist", "build"))
        if (original / "node_modules").exists():
            (copy / "node_modules").symlink_to(original / "node_modules")
        for file, before, after in edits:
            text = (copy / file).read_text()
            self.assertIn(before, text)
            (copy / file).write_text(text.replace(before, after))
        listed = facts.read_corrections((HERE / "corrections.txt").read_text()).get((RELEASE, part), set())
        today = parts.take(part, copy.parents[1], RELEASE)
        changes = set(facts.changes(parts.records(part)[RELEASE], today)) - listed
        return sorted(change.partition(": ")[0] for change in changes)

    def test_python(self):
        edits = [
            ("jetway/blocking.py", "timeout: float = CLOSE_TIMEOUT", "timeout: float = 9.0"),
            ("jetway/blocking.py", "def run(self)", "def run(self, forever: bool = True)"),
        ]
        changes = self.new_changes("python", "jetway/blocking.py", edits)
        self.assertEqual(changes, ["[jetway.blocking.Client.close] timeout default"])

    def test_typescript(self):
        edits = [
            ("src/client.ts", "weight?: number", "weight?: string"),
            ("src/client.ts", "version?: string", "version?: string; zone?: string"),
        ]
        self.assertEqual(self.new_changes("typescript", "src/browser.ts", edits), ["[Serving] weight?"])

    def test_a_new_record_has_the_types_of_create_client(self):
        record = facts.from_text(facts.to_text(parts.take("typescript", ROOT)))
        self.assertRegex(record["createClient", "function"], r"=> JetwayClient$")
        self.assertRegex(record["JetwayClient", "subscribe"], r"=> Subscription<T>.*=> LatestSubscription<T>")
        self.assertLessEqual({("JetwayClient", "close"), ("ClientError", "readonly mayHaveRun")}, set(record))

    def test_cpp(self):
        edits = [
            ("jetway/client.h", "int fd()", "long fd()"),
            ("jetway/client.h", "void process()", "void process(int = 0)"),
            ("jetway/options.h", "int weight = 1", "int weight = 2"),
        ]
        changes = self.new_changes("cpp", "jetway/client.h", edits)
        self.assertEqual(changes, ["[jetway::Client] fd()", "[jetway::Serving] default of weight"])
