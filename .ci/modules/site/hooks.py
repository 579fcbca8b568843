"""MkDocs hooks that let the site use the same Markdown as GitHub."""

import os
import posixpath
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[3]

# The pages outside docs/, by their path in the site.
OUTSIDE = {
    "overview.md": "README.md",
    "changelog.md": "CHANGELOG.md",
    "ansible.md": "packaging/ansible/README.md",
}

RELATIVE_LINK = re.compile(r"\[([^\[\]]*)\]\(([\w./-]+)(#[^)\s]*)?\)")
TABLE_ROW = re.compile(r"^\|.*", re.MULTILINE)
LIST_ITEM = re.compile(r"(- |\d+\. )")


def site_path(source: str) -> str | None:
    """Return where a file of the repository is in the site, if it is."""
    if source.startswith("docs/"):
        return source.removeprefix("docs/")
    return next((page for page, path in OUTSIDE.items() if path == source), None)


def on_config(config: MkDocsConfig) -> None:
    """Build the navigation from the sections of docs/README.md."""
    config.nav = [{"Contents": "README.md"}, {"Overview": "overview.md"}]
    for section in (ROOT / "docs/README.md").read_text("utf-8").split("\n## ")[1:]:
        title, _, text = section.partition("\n")
        sources = [posixpath.normpath("docs/" + link[2]) for link in RELATIVE_LINK.finditer(text)]
        config.nav.append({title: [site_path(source) for source in sources]})


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add a style that keeps names in tables in one piece, and the pages outside docs/."""
    files.append(File.generated(config, "tables.css", content=".md-typeset table code { word-break: normal }"))
    for page, source in OUTSIDE.items():
        files.append(File.generated(config, page, abs_src_path=str(ROOT / source)))


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Translate a page's links, tables and lists."""
    path = page.file.src_uri
    directory = posixpath.dirname(OUTSIDE.get(path, "docs/" + path))

    def translate(link: re.Match[str]) -> str:
        text, anchor = link[1], link[3] or ""
        source = posixpath.normpath(posixpath.join(directory, link[2]))
        if target := site_path(source):
            return f"[{text}]({posixpath.relpath(target, posixpath.dirname(path) or '.')}{anchor})"
        if base := os.environ.get("SOURCE_URL"):
            return f"[{text}]({base}/{source}{anchor})"
        return text

    markdown = TABLE_ROW.sub(unescape_pipes, markdown)
    return indent_lists(RELATIVE_LINK.sub(translate, markdown))


def unescape_pipes(row: re.Match[str]) -> str:
    """Remove the backslash that only GitHub needs before a pipe in a table's code."""
    return re.sub(r"`[^`]*`", lambda code: code[0].replace("\\|", "|"), row[0])


def indent_lists(markdown: str) -> str:
    """Indent what follows a list item's first line by four spaces, which Python-Markdown requires."""
    lines: list[str] = []
    padding = ""
    fenced = False
    several_blocks = False
    for line in markdown.split("\n"):
        fenced ^= line.startswith("```")
        if line.startswith(" "):
            several_blocks |= bool(padding) and not lines[-1]
            line = padding + line
        elif line:
            if several_blocks:  # otherwise the next item would continue the last paragraph
                lines.append("")
            item = LIST_ITEM.match(line)
            padding = " " * (4 - len(item[1])) if item and not fenced else ""
            several_blocks = False
        lines.append(line)
    return "\n".join(lines)
