"""A batch of scripts/lint finds the same planted faults as a check of each file by itself."""

import json
import re
import shutil
import tempfile
import unittest
from pathlib import Path

from tidy import PROGRAM, Tidy

ROOT = Path(__file__).resolve().parents[2]
FAULTS = {
    "null.cpp": ("core.NullDereference", "int null(int* p) { return p == nullptr ? *p : 0; }"),
    "leak.cpp": ("cplusplus.NewDeleteLeaks", "int leak() { int* p = new int(1); return *p; }"),
    "freed.cpp": ("cplusplus.NewDelete", "int freed(int* p) { delete p; return *p; }"),
    "unset.cpp": ("core.uninitialized.UndefReturn", "int unset(bool b) { int n; if (b) { n = 1; } return n; }"),
    "name.cpp": ("readability-identifier-naming", "int BadName() { return 0; }"),
    "program.cpp": ("core.DivideZero", "int main(int n, char**) { return n == 1 ? 1 / (n - 1) : 0; }"),
    "program2.cpp": ("core.DivideZero", "int main(int n, char**) { return n == 1 ? 2 / (n - 1) : 0; }"),
    "outer.h": ("core.DivideZero", '#pragma once\n#include "inner.h"\ninline int out(int n) { return n ? 0 : 1 / n; }'),
    "inner.h": ("core.DivideZero", "#pragma once\ninline int in(int n) { return n ? 0 : 1 / n; }"),
}


@unittest.skipUnless(shutil.which(PROGRAM), f"missing: {PROGRAM}")
class Batches(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.build = self.root / "build"
        self.build.mkdir()
        shutil.copy(ROOT / ".clang-tidy", self.root)

    def project(self, files, old=()):
        for name, text in files.items():
            (self.root / name).write_text(text + "\n")
        commands = [
            {"file": str(path), "command": f"clang++-22 -std=c++23 -o CMakeFiles/one.dir/{path.name}.o -c {path}"}
            for path in self.root.glob("*.cpp")
        ]
        (self.build / "compile_commands.json").write_text(json.dumps(commands))
        return Tidy(self.root, self.build, self.root / "cache", [name for name in files if name not in old])

    def found(self, tidy, units):
        text = "".join(map(tidy.findings, units))
        return set(re.findall(r"([\w.]+):\d+:\d+: error: .*\[(?:clang-analyzer-)?([\w.-]+)", text))

    def test_planted_faults_are_found_in_sources_and_headers(self):
        tidy = self.project({name: text for name, (_, text) in FAULTS.items()})
        planted = {(name, check) for name, (check, _) in FAULTS.items()}
        batches = tidy.batches(list(FAULTS))
        self.assertEqual([unit.file_count for unit in batches], [7, 1, 1])
        self.assertEqual(self.found(tidy, batches), planted)
        self.assertEqual(self.found(tidy, tidy.singles(list(FAULTS))), planted)

    def test_the_cache_hides_no_fault_in_a_changed_header(self):
        for name, findings in (("good", 0), ("Bad", 1), ("Bad", 1)):
            tidy = self.project({"a.cpp": '#include "a.h"', "a.h": f"int {name}();"})
            self.assertEqual(len(self.found(tidy, tidy.batches(["a.cpp"]))), findings)
        self.assertEqual(len(list((self.root / "cache").iterdir())), 1)

    def test_an_old_header_is_left_alone(self):
        for old, findings in ((["a.h"], 0), ([], 1)):
            tidy = self.project({"a.cpp": '#include "a.h"', "a.h": "int Bad();"}, old)
            self.assertEqual(len(self.found(tidy, tidy.batches(["a.cpp"]))), findings)
