"""The MkDocs hooks that assemble the documentation site.

The site contains docs/, the man pages, and the other files of the repository to which a page for users links. Any
other link into the sources leads to the repository, or is shown as text while the project has no address. MkDocs knows
each file by its path in the repository, so it resolves and checks the same relative links that work in a source tree.
The home page is README.md, and the navigation comes from the lists in docs/README.md. A warning fails the build.
"""
import html
import logging
import posixpath
import re
import textwrap
from pathlib import Path

from mkdocs.structure.files import File, InclusionLevel
from mkdocs.structure.toc import get_toc

import man_page
import markdown_page

ROOT = Path(__file__).resolve().parents[2]
HOME = "README.md"
CONTENTS = "docs/README.md"
ADDRESSES = {HOME: "index.html", CONTENTS: "contents.html"}
THEME_IMAGES = ("src/console/page/icon.svg", "docs/console-dark.png")
IMAGES = (".gif", ".png", ".svg")
# The names of hidden files, and of directories that builds and package managers create. The site omits them.
UNPUBLISHED = re.compile(r"^build(/|-[^/]*/|$)|(^|/)(\.[^/]*|node_modules|__pycache__|site-packages)(/|$)")
# The pages for users. Contributors have a clone, so their pages need no copies of the sources.
FOR_USERS = re.compile(r"README\.md|docs/(?!internals/|CONTRIBUTING|RELEASING).*\.md|src/client/.*\.md")
TAB_TITLES = {"python": "Python", "js": "JavaScript"}
STACKED_COLUMNS_MIN = 4
THEME_SCRIPT_CHANGES = {
    # A screen reader would list the copy button of every code block as an unnamed navigation landmark.
    '"nav",{class:"md-code__nav"': '"div",{class:"md-code__nav"',
    # A keyboard can scroll a wide table only if the table takes the focus.
    'class:"md-typeset__scrollwrap"': 'class:"md-typeset__scrollwrap",tabIndex:0',
}
# The weights of pages in search results. The first matching prefix applies, and the default is 1.
SEARCH_WEIGHTS = {
    "docs/internals/decisions/": 0.15,
    "docs/internals/": 0.3,
    "man/holdfast-files.5": 0.15,
    "man/holdfastctl.8": 0.9,
    "man/holdfast.conf.5": 0.85,
    "man/": 0.7,
    "src/client/": 0.8,
    "src/": 0.2,
    "tests/": 0.2,
    "deploy/": 0.3,
    "docs/CONTRIBUTING.md": 0.5,
    "docs/THIRD-PARTY.md": 0.5,
    "CHANGELOG.md": 0.2,
    CONTENTS: 0.2,
}

log = logging.getLogger("mkdocs.holdfast")


def read(path):
    return (ROOT / path).read_text(encoding="utf-8")


def address(path):
    """Returns the address of a file in the site, whose root corresponds to docs/."""
    if path in ADDRESSES:
        return ADDRESSES[path]
    if path.endswith(".md"):
        path = re.sub(r"README\.md$", "index.md", path).removesuffix(".md") + ".html"
    elif not path.endswith(IMAGES):
        path += ".html"
    return path.removeprefix("docs/") if path.startswith(("docs/", "man/")) else f"source/{path}"


class RepositoryFile(File):
    """A file or directory of the repository. Everything except an image becomes a page."""

    def __init__(self, path, config):
        super().__init__(path, str(ROOT), config.site_dir, False, dest_uri=address(path))
        self.inclusion = InclusionLevel.NOT_IN_NAV  # on_nav() checks the navigation instead of MkDocs.
        # on_page_content() supplies the text below these titles.
        if man_page.is_man_page(path):
            self.content_string = f"# {man_page.title(path)}"
        elif not path.endswith((".md", *IMAGES)):
            self.content_string = f"# `{path}`"

    def is_documentation_page(self):
        return not self.src_uri.endswith(IMAGES)


def is_publishable(path):
    """Returns whether a path names a file or directory of the source tree. A source tarball has no git to ask."""
    file = (ROOT / path).resolve()
    return file.exists() and file.is_relative_to(ROOT) and not UNPUBLISHED.search(str(file.relative_to(ROOT)))


def required_pages():
    """Returns the pages that must be in the navigation."""
    paths = [str(path.relative_to(ROOT)) for path in [*ROOT.glob("docs/**/*.md"), *ROOT.glob("man/*.[1-9]")]]
    return sorted(filter(is_publishable, [HOME, *paths]))


def linked_paths(page):
    """Returns the publishable files and directories to which a Markdown page links, in the order of the links."""
    paths = [markdown_page.resolve(page, link)[0] for _, link in markdown_page.links(read(page))]
    return [path for path in dict.fromkeys(paths) if not path.startswith(("..", "/")) and is_publishable(path)]


def site_paths():
    paths = required_pages()
    for path in paths:  # The list grows, because the pages of the libraries link to their examples.
        if path.endswith(".md"):
            targets = [target for target in linked_paths(path) if FOR_USERS.fullmatch(path) or target.endswith(IMAGES)]
            paths += [target for target in targets if target not in paths]
    return paths


def navigation_entry(title, path):
    """Returns the entry of a page. The README of a directory in docs/ brings along its neighbors to which it links."""
    if path.startswith("docs/") and path.endswith("/README.md"):
        pages = [page for page in linked_paths(path) if page.endswith(".md") and page != path]
        if neighbors := [page for page in pages if posixpath.dirname(page) == posixpath.dirname(path)]:
            return {title: [{"Introduction": path}, *neighbors]}
    return {title: path}


def navigation():
    """Returns a section for each heading of the table of contents, with the links of its list that have no anchor."""
    sections = [{"Home": HOME}]
    for heading, text in re.findall(r"^## (.*)\n((?:(?!## ).*\n)*)", read(CONTENTS), re.M):
        items = "".join(re.findall(r"^- .*\n(?:  .*\n)*", text, re.M))
        links = re.findall(r"\[([^]]+)\]\(([^)#:]+)\)", items)
        if entries := [navigation_entry(title, markdown_page.resolve(CONTENTS, link)[0]) for title, link in links]:
            sections.append({heading: entries})
    return [*sections, {"All pages": CONTENTS}]


def on_config(config):
    config.nav = navigation()
    config.mdx_configs["toc"]["slugify"] = markdown_page.slug


def on_files(files, config):
    for file in list(files):
        if file.src_dir == config.docs_dir:
            files.remove(file)
        elif re.fullmatch(r"assets/javascripts/workers/search\.\w+\.min\.js", file.src_uri):
            file.content_string = read("deploy/site/ranking.js") + file.content_string
        elif re.fullmatch(r"assets/javascripts/bundle\.\w+\.min\.js", file.src_uri):
            for old, new in THEME_SCRIPT_CHANGES.items():
                file.content_string = file.content_string.replace(old, new)
        elif file.src_uri.startswith("assets/javascripts/lunr/"):  # These files support other languages.
            files.remove(file)
    for path in site_paths():
        files.append(RepositoryFile(path, config))
    for path in filter(is_publishable, THEME_IMAGES):
        files.append(File.generated(config, posixpath.basename(path), abs_src_path=str(ROOT / path)))


def on_nav(nav, config, files):
    for path in sorted(set(required_pages()) - {page.file.src_uri for page in nav.pages}):
        log.warning(f"{path} is missing from the navigation. Add it to a list in {CONTENTS}.")


def man_content(page):
    manual = man_page.load(str(ROOT / page.file.src_uri))
    for error in manual.link():
        log.warning(error)
    top = {"level": 1, "id": markdown_page.slug(manual.title), "name": manual.title, "children": []}
    parents = [top]
    for level, anchor, title in manual.headings:
        parents = [parent for parent in parents if parent["level"] < level]
        parents.append({"level": level, "id": anchor, "name": html.escape(title), "children": []})
        parents[-2]["children"].append(parents[-1])
    page.toc, page.present_anchor_ids = get_toc([top]), manual.anchors | {top["id"]}
    return manual.html()


def source_content(path):
    """Returns the text of a file or the names in a directory as HTML."""
    if (ROOT / path).is_dir():
        text = "\n".join(sorted(entry.name for entry in (ROOT / path).iterdir() if is_publishable(entry)))
    else:
        text = read(path)
    return f"<pre><code>{html.escape(text)}</code></pre>"


def label_cells(match):
    """Gives each cell of a wide table the title of its column, which site.css shows on narrow screens."""
    titles = [re.sub(r"<.*?>", "", title).strip() for title in re.findall(r"<th\b[^>]*>(.*?)</th>", match[0], re.S)]
    if len(titles) < STACKED_COLUMNS_MIN:
        return match[0]

    def label_row(row):
        labels = (" ".join(title.replace('"', "&quot;").split()) for title in titles)
        return re.sub(r"<td\b", lambda cell: f'<td data-label="{next(labels, "")}"', row[0])

    return re.sub(r"<tr>.*?</tr>", label_row, match[0], flags=re.S).replace("<table>", "<table data-stacked>")


def tab(title, text):
    return f'=== "{title}"\n\n{textwrap.indent(text.strip(), "    ")}\n\n'


def language_tabs(match):
    """Returns a Python program and the JavaScript program that follows it as two tabs."""
    return "".join(tab(title, match[language]) for language, title in TAB_TITLES.items())


def without_source_links(markdown, page, config, files):
    """Returns the text with its links to sources that the site omits replaced. A broken link stays, and is reported."""

    def replace(link):
        path, anchor = markdown_page.resolve(page.file.src_uri, link["address"])
        if files.get_file_from_path(path) or not is_publishable(path):
            return link[0]
        if not config.repo_url:
            return link["text"]
        return f"[{link['text']}]({config.repo_url}/tree/HEAD/{path}{'#' + anchor if anchor else ''})"

    return re.sub(r"\[(?P<text>[^][]+)\]\((?![a-z]+:)(?P<address>[^)\s]+)\)", replace, markdown)


def on_page_markdown(markdown, page, config, files):
    markdown = without_source_links(markdown_page.visible(markdown), page, config, files)
    if page.file.src_uri == HOME:  # Each subsection becomes a tab.
        return re.sub(r"^### (.*)\n((?:(?!##).*\n)*)", lambda match: tab(*match.groups()), markdown, flags=re.M)
    blocks = (rf"(?P<{language}>^```{language}\n(?:(?!```).*\n)*```\n)" for language in TAB_TITLES)
    return re.sub("\n".join(blocks), language_tabs, markdown, flags=re.M)


def home_content(content, config):
    """Returns the README in the sections that site.css lays out, with the repository added to its row of links."""
    introduction, *sections = re.split(r"(?=<h2)", content)
    repository = f' · <a href="{html.escape(config.repo_url)}">Repository</a>' if config.repo_url else ""
    introduction = re.sub(r"<p>(<a [^\n]*? ·.*?)</p>", rf'<p class="buttons">\1{repository}</p>', introduction, 1, re.S)
    sections = "".join(f"<section>{section}</section>" for section in sections)
    return f'<div class="home"><header>{introduction.replace(" ·", "")}</header>{sections}</div>'


def on_page_content(content, page, config, files):
    path = page.file.src_uri
    weight = next((weight for prefix, weight in SEARCH_WEIGHTS.items() if path.startswith(prefix)), 1)
    page.meta["search"] = {"boost": weight}
    if man_page.is_man_page(path):
        content += man_content(page)
    elif path == HOME:
        content = home_content(content, config)
        page.meta["hide"] = ["navigation", "toc", "footer"]
    elif not path.endswith(".md"):
        content += source_content(path)
        page.meta["search"] = {"exclude": True}
    content = re.sub(r"<table>.*?</table>", label_cells, content, flags=re.S)
    return content.replace("<th></th>", "<td></td>")  # The empty corner of a table is not a header.


def on_post_page(output, **_):
    """Names the theme's search dialog for screen readers."""
    return output.replace(
        'data-md-component="search" role="dialog"', 'data-md-component="search" role="dialog" aria-label="Search"'
    )


on_post_template = on_post_page  # The page 404.html is a template.
