"""`jetway completion`."""

import subprocess
import unittest

from tests.fixtures.harness import run_jetway


class Completion(unittest.TestCase):
    def test_bash_completes_an_option(self):
        script = run_jetway("completion", "bash").stdout
        script += 'COMP_WORDS=(jetway map --suf); COMP_CWORD=2; _jetway jetway --suf map; echo "${COMPREPLY[@]}"'
        self.assertEqual(subprocess.check_output(["bash"], input=script, text=True), "--suffix\n")

    def test_each_shell_gets_its_own(self):
        for shell in "zsh", "fish":
            self.assertIn(f"for {shell}.", run_jetway("completion", shell).stdout)
        self.assertEqual(run_jetway("completion", "csh").returncode, 2)
