"""Adapts the manual, which is written for a clone and for GitHub, to MkDocs."""

import logging
import os
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

REPOSITORY = Path(__file__).resolve().parents[2]
DOCS = REPOSITORY / "docs"
SOURCES = "https://github.com/instarhq/instar/blob/main/"

# The files from outside of docs, by their place in the site.
ADDED = {
    "overview.md": REPOSITORY / "README.md",
    "changelog.md": REPOSITORY / "CHANGELOG.md",
    "assets/logo.svg": REPOSITORY / "core/server/console/static/logo.svg",
    "assets/site.css": REPOSITORY / "packaging/site/site.css",
}
CODE_OR_LINK = re.compile(r"(?s:```.*?```)|`[^`\n]*`|\]\((?!\w+:)([^)# ]+)(#[^) ]*)?\)")

log = logging.getLogger("mkdocs.hooks")


def place_of(file: Path) -> str | None:
    """Returns the path of a file in the site, if the site has it."""
    if file.is_relative_to(DOCS) and file.is_file():
        return str(file.relative_to(DOCS))
    return next((place for place, source in ADDED.items() if source == file), None)


def on_config(config: MkDocsConfig) -> None:
    """Takes the navigation from the index. A page is in the section that links to the whole of it first."""
    seen: set[str | None] = {None}
    config.nav = [{"Home": ["README.md", {"Overview": "overview.md"}]}]
    for section in (DOCS / "README.md").read_text("utf-8").split("\n## ")[1:]:
        targets = re.findall(r"\]\(([^)#]+\.md)\)", section)
        places = dict.fromkeys(place_of((DOCS / target).resolve()) for target in targets)
        config.nav.append({section.splitlines()[0]: [place for place in places if place not in seen]})
        seen.update(places)


def on_files(files: Files, config: MkDocsConfig) -> None:
    for place, source in ADDED.items():
        files.append(File.generated(config, place, abs_src_path=str(source)))


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    place = page.file.src_uri
    # A search shows guides first.
    if "reference" in place or place == "changelog.md":
        page.meta["search"] = {"boost": 0.1}
    return indent_lists(CODE_OR_LINK.sub(lambda match: redirect(match, place), markdown))


def redirect(match: re.Match[str], place: str) -> str:
    """Leads a link to its target in the site, or else in the repository."""
    if not match[1]:
        return match[0]

    target = (ADDED.get(place, DOCS / place).parent / match[1]).resolve()
    if not target.exists():
        log.warning("%s: the link to %s has no target", place, match[1])

    inside = place_of(target)
    url = os.path.relpath(inside, Path(place).parent) if inside else SOURCES + os.path.relpath(target, REPOSITORY)
    return f"]({url}{match[2] or ''})"


def indent_lists(markdown: str) -> str:
    """Indents the content of list items by four spaces, and begins an item after such content with an empty line."""
    lines: list[str] = []
    missing, is_code = 0, False
    for line in markdown.splitlines():
        if line.startswith(" "):
            line = " " * missing + line
        elif line and not is_code:
            marker = re.match(r"(-|\d+\.) ", line)
            missing = 4 - marker.end() if marker else 0
            if marker and lines and lines[-1].startswith(" "):
                lines.append("")

        is_code ^= line.lstrip().startswith("```")
        lines.append(line)
    return "\n".join(lines)
