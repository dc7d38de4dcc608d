"""Hooks for MkDocs, which let it read Markdown that is written for GitHub."""

import json
import logging
import re
from itertools import groupby
from pathlib import Path
from urllib.parse import unquote, urldefrag, urljoin

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.pages import Page

log = logging.getLogger("mkdocs.hooks")  # a warning fails a strict build

INDEX = "docs/README.md"

CODE_BLOCK = re.compile(r"(^```.*?^```$)", re.MULTILINE | re.DOTALL)

# Words for which the search should offer a page first, although its title lacks them. For example, "backup server" would
# otherwise lead to "Backup and restore", because the title of a page counts more than the heading of a section.
SEARCH_WORDS = {"docs/guides/recipes.html": "backup server"}

html_by_url: dict[str, str] = {}


def on_config(config: MkDocsConfig) -> None:
    """Make the menu from the index of the manual. Each heading is a section, and each item below it is a page."""
    index = Path(config.docs_dir, INDEX).read_text(encoding="utf-8")
    config.nav = [{"Overview": "README.md"}, {"All pages": INDEX}]
    for section in index.split("\n## ")[1:]:
        heading = section.splitlines()[0]
        links = re.findall(r"^- \[(.+?)\]\((.+?)\)$", section, re.MULTILINE)
        config.nav.append({heading: [{title: urljoin(INDEX, path)} for title, path in links]})


def on_page_markdown(markdown: str, **_: object) -> str:
    return "".join(with_title(part) if part.startswith("```") else indent_lists(part) for part in CODE_BLOCK.split(markdown))


def with_title(code_block: str) -> str:
    """Show the name of a file, which stands after the language. With >> before it, the block is appended."""
    return re.sub(r"\A(```\w+) (.+)", lambda m: f'{m[1]} title="{m[2].replace(">>", "add to ")}"', code_block)


def indent_lists(text: str) -> str:
    """Python-Markdown needs four spaces inside a list item, where GitHub takes two or three."""
    return re.sub(r"^ {2,3}(?=\S)", "    ", text, flags=re.MULTILINE)


def on_page_content(html: str, page: Page, **_: object) -> None:
    html_by_url[urljoin("/", page.url)] = html


def on_post_build(config: MkDocsConfig) -> None:
    check_links(config)
    rank_search_results(Path(config.site_dir, "search/search_index.json"))


def check_links(config: MkDocsConfig) -> None:
    """MkDocs 1.4 checks neither anchors, nor links to folders and to files without an extension."""
    for url, html in html_by_url.items():
        for link in re.findall(r'<a href="([^":]+)"', html):
            target, anchor = urldefrag(unquote(urljoin(url, link)))
            path = Path(config.site_dir + target)
            if path.is_dir():
                write_listing(path)
            elif not path.exists():
                log.warning("%s links to %s, which is no page or file of the site", url, link)
            elif anchor and f' id="{anchor}"' not in html_by_url.get(target, ""):
                log.warning("%s links to %s, but that page has no such heading", url, link)


def write_listing(folder: Path) -> None:
    """GitHub shows the files of a folder, but a web server may not."""
    index = folder / "index.html"
    if not index.exists():
        names = sorted(file.relative_to(folder) for file in folder.rglob("*") if file.is_file())
        items = "".join(f'<li><a href="{name}">{name}</a>' for name in names)
        index.write_text(f"<!doctype html><title>{folder.name}</title><ul>{items}</ul>", encoding="utf-8")


def rank_search_results(index_file: Path) -> None:
    """Rewrite the search index, because Material 8 has no setting for the rank of a page.

    Its search weighs a word in a title a thousand times more than a word in the text, so the titles decide the rank.
    """
    index = json.loads(index_file.read_text(encoding="utf-8"))
    entries = []
    for url, entries_of_page in groupby(index["docs"], key=lambda entry: urldefrag(entry["location"]).url):
        page, first_heading, *sections = entries_of_page
        # MkDocs indexes a page under its short name in the menu. The results show the first heading in any case.
        page["title"] = f'{first_heading["title"]} {SEARCH_WORDS.get(url, "")}'.strip()
        entries += [page, first_heading]
        # The entry of a page has its whole text. Without their sections, the pages for contributors are still found,
        # but their headings no longer outrank the guides.
        if not url.lower().startswith("contributing"):
            entries += sections
    index["docs"] = entries
    index_file.write_text(json.dumps(index, separators=(",", ":")), encoding="utf-8")
