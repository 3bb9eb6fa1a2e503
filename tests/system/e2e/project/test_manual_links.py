"""Every link in the manual leads to a file and a heading, and the map lists every page."""

import re
import unittest

from tests.fixtures.harness import ROOT

PATTERNS = ("*.md", "docs/*.md", "clients/*/README.md", "deploy/**/README.md", "sim/README.md", "tests/*/*/README.md")
PAGES = [page for pattern in PATTERNS for page in sorted(ROOT.glob(pattern))]


def prose_of(page):
    return re.sub(r"^```.*?^```", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


def anchors_of(page):
    headings = re.findall(r"^#+ (.*)", prose_of(page), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def links_of(page):
    return [link for link in re.findall(r"\]\(([^)\s]+)\)", prose_of(page)) if "://" not in link]


class Manual(unittest.TestCase):
    def test_links_resolve(self):
        dead = []
        for page in PAGES:
            for link in links_of(page):
                path, _, anchor = link.partition("#")
                target = page.parent / path if path else page
                if not target.exists() or (anchor and anchor not in anchors_of(target)):
                    dead.append(f"{page.relative_to(ROOT)}: {link}")
        self.assertEqual(dead, [])

    def test_the_map_lists_every_page(self):
        rows = re.findall(r"^\| \[.*?\]\((.*?)\)", prose_of(ROOT / "docs/README.md"), re.MULTILINE)
        listed = {(ROOT / "docs" / link).resolve() for link in rows}
        self.assertEqual(len(listed), len(rows), "a page is listed twice")
        for title, link in re.findall(r"^\| \[(.*?)\]\((.*?)\)", prose_of(ROOT / "docs/README.md"), re.MULTILINE):
            self.assertEqual((ROOT / "docs" / link).read_text().partition("\n")[0], f"# {title}")
        self.assertEqual(set(PAGES) - listed, {ROOT / "README.md", ROOT / "docs/README.md"})


if __name__ == "__main__":
    unittest.main()
