"""`scripts/manual` builds a site that works in a browser, under any path and without other hosts."""

import functools
import http.server
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading
import unittest

from tests.fixtures import pages
from tests.fixtures.harness import ROOT, until
from tests.fixtures.programs import browser


def build(root, folder):
    return subprocess.run([root / "scripts/manual", folder], capture_output=True, text=True, timeout=900, check=False)


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class Site(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.site = cls.folder / "some/path"
        done = build(ROOT, cls.site)
        if done.returncode != 0:
            raise AssertionError(done.stderr)

    def test_every_link_leads_to_a_file_of_the_site(self):
        self.assertEqual([file for file in self.site.rglob("*") if file.is_symlink()], [])
        for name in ("index", "SECURITY", "docs/commands", "clients/python/index", "deploy/index", "sim/index"):
            self.assertTrue((self.site / f"{name}.html").is_file(), name)
        for page in self.site.rglob("*.html"):
            for tag, link in set(re.findall(r'<(\w+)[^<>]* (?:href|src)="([^"#]+)', page.read_text())):
                if tag != "a" or "://" not in link:
                    target = (page.parent / link).resolve()
                    self.assertTrue(target.exists() and target.is_relative_to(self.site), f"{page}: {link}")

    @unittest.skipIf(browser.WHY_NOT, browser.WHY_NOT)
    def test_a_reader_finds_an_error_code(self):
        handler = functools.partial(QuietHandler, directory=self.folder)
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        base = f"http://127.0.0.1:{server.server_port}/some/path/"
        tab = browser.Browser()
        self.addCleanup(tab.close)
        tab.open(base + "docs/concepts.html")
        until(lambda: "Type to start" in tab.text(".md-search-result__meta"), 120, "the search index", every=0.2)
        sections = [text.strip() for text in tab.all(".md-nav--primary > ul > li > label")]
        self.assertEqual(sections, ["Start", "Write programs", "Connect servers", "Operate", "Reference", "Contribute"])
        tab.click(".md-search__input")
        tab.press(*"no-route")
        wanted = re.compile(re.escape(base) + r"docs/errors\.html\?h=no-route#no-route$")
        until(lambda: any(map(wanted.match, tab.all(".md-search-result__link", "href")[:5])), 60, "a hit", every=0.2)
        self.assertEqual([url for _, url in tab.requests if not url.startswith((base, "data:"))], [])
        self.assertEqual(tab.errors, [])

    @unittest.skipIf(browser.WHY_NOT, browser.WHY_NOT)
    def test_the_front_pages_examples_fit_and_only_their_commands_are_copied(self):
        tab = browser.Browser(width=1400, height=5000)  # the theme adds a button when its block becomes visible
        self.addCleanup(tab.close)
        tab.open((self.site / "index.html").as_uri())
        sessions = [pages.session(text) for language, text in pages.blocks("README.md") if language == "console"]
        until(lambda: len(tab.all(".session button")) == len(sessions), 60, "the copy buttons", every=0.2)
        self.assertEqual(tab.evaluate("""[...document.querySelectorAll("pre code")]
            .filter((code) => code.scrollWidth > code.clientWidth).map((code) => code.innerText)"""), [])
        copied = tab.evaluate("""const texts = [];
            document.execCommand = () => texts.push([...document.querySelectorAll("textarea")].pop().value.trim());
            document.querySelectorAll(".session button").forEach((button) => button.click());
            texts""")
        self.assertEqual(copied, ["\n".join(command for _, command, _ in steps) for steps in sessions])


class SmallManual(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / "scripts", self.root / "scripts")
        shutil.copy(ROOT / "mkdocs.yml", self.root)
        (self.root / "docs").mkdir()
        (self.root / "docs/README.md").write_text("# Map\n\n[Home](../README.md)\n")

    def build(self, text):
        (self.root / "README.md").write_text(text)
        return build(self.root, self.root / "site")

    def test_dead_links_and_anchors_fail_the_build(self):
        for link in ("gone.md", "docs/README.md#gone", "#gone"):
            done = self.build(f"# Home\n\n[link]({link})\n")
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(f"README.md has a dead link: {link}", done.stderr)

    def test_lists_tables_and_anchors_are_those_of_the_repository(self):
        done = self.build("# `serve --files`\n\nText:\n- outer\n  - inner\n\n| head |\n|---|\n| `a\\|b` |\n")
        self.assertEqual(done.returncode, 0, done.stderr)
        page = (self.root / "site/index.html").read_text()
        for expected in ('id="serve---files"', "<li>outer\n<ul>\n<li>inner", "<td><code>a|b</code>"):
            self.assertIn(expected, page)

    def test_a_folder_with_other_files_is_left_alone(self):
        self.assertEqual(build(self.root, self.root / "scripts").returncode, 2)
        self.assertTrue((self.root / "scripts/manual").exists())


if __name__ == "__main__":
    unittest.main()
