"""MkDocs hooks that make a site of the pages as they stand in the repository.

The pages lie in several folders, and are written in CommonMark with GitHub's tables and anchors. MkDocs expects one
folder, and its own Markdown parser reads nested lists differently. So these hooks choose the files and render them.
"""

from __future__ import annotations

import html
import logging
import posixpath
import re
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

from markdown.extensions.toc import nest_toc_tokens  # type: ignore[import]
from markdown_it import MarkdownIt
from markdown_it.token import Token
from mkdocs.structure.files import File, Files
from mkdocs.structure.toc import get_toc
from pygments import highlight
from pygments.formatters import HtmlFormatter
from pygments.lexers import get_lexer_by_name
from pygments.util import ClassNotFound

ROOT = Path(__file__).resolve().parents[1]
MAP = "docs/README.md"
COMMAND = re.compile(r"^([\w-]*\$ )((?:.*\\\n)*.*\n)", re.M)  # a prompt, and a command with its continuation lines
log = logging.getLogger("mkdocs.jetway")  # in strict mode, a warning fails the build


def shell_session(code: str) -> str:
    """Marks prompts, commands and output. Pygments' own lexer doesn't know a prompt such as `hub$`."""
    before, *parts = COMMAND.split(code)
    spans = f'<span class="go">{html.escape(before)}</span>'
    for index in range(0, len(parts), 3):
        prompt, command, output = (html.escape(part) for part in parts[index:index + 3])
        spans += f'<span class="gp">{prompt}</span><b>{command}</b><span class="go">{output}</span>'
    return f'<pre class="highlight session"><code>{spans}</code></pre>'


def highlighted(code: str, language: str, _attributes: str) -> str:
    if language in ("", "console") and COMMAND.search(code):
        return shell_session(code)
    try:
        spans = highlight(code, get_lexer_by_name(language), HtmlFormatter(nowrap=True))
    except ClassNotFound:
        return ""
    return f'<pre class="highlight"><code>{spans}</code></pre>'


PARSER = MarkdownIt("commonmark", {"highlight": highlighted}).enable(["table", "strikethrough"])


def resolve(page: str, link: str) -> str:
    """The path from the repository's root that a link leads to. A folder stands for its README."""
    path = unquote(urlsplit(link).path)
    target = posixpath.normpath(posixpath.join(posixpath.dirname(page), path)) if path else page
    return posixpath.normpath(f"{target}/README.md") if (ROOT / target).is_dir() else target


class Document:
    """A parsed page, with anchors on its headings. `links` has the token and attribute of each local link."""

    def __init__(self, path: str) -> None:
        self.tokens = PARSER.parse((ROOT / path).read_text(encoding="utf-8"))
        self.headings: dict[str, Any] = {}
        self.links: list[tuple[Token, str]] = []
        for index, token in enumerate(self.tokens):
            if token.type == "heading_open":
                self.add_anchor(token, "".join(child.content for child in self.tokens[index + 1].children or []))
            for child in token.children or []:
                for key in child.attrs.keys() & {"href", "src"}:
                    if not urlsplit(str(child.attrs[key])).scheme:
                        self.links.append((child, key))

    def add_anchor(self, heading: Token, title: str) -> None:
        anchor = slug = re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")
        repeats = 0
        while anchor in self.headings:
            repeats += 1
            anchor = f"{slug}-{repeats}"
        heading.attrSet("id", anchor)
        self.headings[anchor] = {"level": int(heading.tag[1]), "id": anchor, "name": html.escape(title)}


documents: dict[str, Document] = {}


def on_config(config: Any) -> None:
    """The map's headings become the sidebar's sections and groups, and the first column of its tables their pages."""
    config.nav = [{"Overview": "README.md"}, {"All pages": MAP}]
    parents = [config.nav]
    for line in (ROOT / MAP).read_text(encoding="utf-8").splitlines():
        if heading := re.match(r"#(#+) (.*)", line):
            parents[len(heading[1]):] = [[]]
            parents[-2].append({heading[2]: parents[-1]})
        elif row := re.match(r"\| \[(.*?)\]\((.*?)\)", line):
            parents[-1].append({row[1]: resolve(MAP, row[2])})
    config.theme.static_templates.clear()  # the 404 page and the sitemap would need the site's address


def site_file(source: str, name: str, config: Any) -> File:
    file = File(name, str(ROOT), config.site_dir, use_directory_urls=False)
    file.abs_src_path = str(ROOT / source)
    return file


def site_name(path: str) -> str:
    """Source files get a suffix with which a browser shows them, and neither runs nor downloads them."""
    return path if path.endswith((".md", ".svg", ".png")) else f"{path}.txt"


def on_files(files: Files, config: Any) -> Files:
    """The site has the theme's files, and every file that links lead to from the map."""
    paths = [MAP]
    for path in paths:  # grows while it is read
        if path.endswith(".md"):
            documents[path] = Document(path)
            for token, key in documents[path].links:
                target = resolve(path, str(token.attrs[key]))
                if target not in paths and not target.startswith(("../", "/")) and (ROOT / target).is_file():
                    paths.append(target)
    theme = [file for file in files if not Path(file.abs_src_path).is_relative_to(config.docs_dir)]
    style = site_file("scripts/manual.css", "assets/manual.css", config)
    return Files([*theme, style, *(site_file(path, site_name(path), config) for path in paths)])


def on_page_markdown(_markdown: str, **_: Any) -> str:
    """Leaves nothing for MkDocs' own parser."""
    return ""


def on_page_content(_html: str, page: Any, files: Files, **_: Any) -> str:
    path = page.file.src_uri
    document = documents[path]
    for token, key in document.links:
        link = str(token.attrs[key])
        target, anchor = resolve(path, link), unquote(urlsplit(link).fragment)
        file = files.get_file_from_path(site_name(target))
        if file is None or (anchor and not (target in documents and anchor in documents[target].headings)):
            log.warning("%s has a dead link: %s", path, link)
        else:
            token.attrSet(key, file.url_relative_to(page.file) + (f"#{anchor}" if anchor else ""))
    page.toc = get_toc(nest_toc_tokens(list(document.headings.values())))
    return str(PARSER.renderer.render(document.tokens, PARSER.options, {}))


def on_post_page(output: str, **_: Any) -> str:
    """Material 8 splits a query at hyphens, and reads a leading one as "without". Codes and options need them."""
    script = r"""<script>var __search = {
      transform: (query) => (query.match(/\w[\w-]*/g) || []).join(" ").replaceAll("-", "\\-")
    }</script>"""
    return output.replace("</head>", script + "</head>", 1)
