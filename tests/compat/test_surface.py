"""Today's program and clients have everything that the record of each release has. `record` adds a release."""

import pathlib
import unittest

from tests.compat.surface import facts, parts
from tests.fixtures.harness import ROOT, time_limit

HERE = pathlib.Path(__file__).resolve().parent


def corrections():
    return facts.read_corrections((HERE / "corrections.txt").read_text())


@time_limit(180)
class Surface(unittest.TestCase):
    def check(self, part):
        records = parts.records(part)
        self.assertTrue(records and all(records.values()), f"the record of `{part}` is missing or empty")
        text = ""
        for release, recorded in records.items():
            changes = facts.changes(recorded, parts.take(part, ROOT, release))
            text += facts.complaint(release, part, changes, corrections().get((release, part), ()))
        if text:
            self.fail(text)

    def test_subcommands_and_options(self):
        self.check("commands")

    def test_settings(self):
        self.check("settings")

    def test_defaults_of_policies(self):
        self.check("policies")

    def test_json_and_http_routes(self):
        self.check("json")

    def test_files_under_svc(self):
        self.check("svc")

    def test_metrics(self):
        self.check("metrics")

    def test_error_codes_and_exit_codes(self):
        self.check("errors")

    def test_ingress(self):
        self.check("ingress")

    def test_python_client(self):
        self.check("python")

    def test_typescript_client(self):
        self.check("typescript")

    def test_cpp_client(self):
        self.check("cpp")

    def test_each_correction_names_a_record(self):
        for release, part in corrections():
            self.assertIn(release, parts.records(part), f"corrections.txt names `{release} {part}`")

    def test_each_request_and_each_json_option_has_a_recorded_answer(self):
        for release in parts.records("json"):
            self.assertEqual(parts.unasked(release), [], release)
