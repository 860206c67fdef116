"""Finds the links and anchors of Markdown pages. The site's hooks and tests/style/links share this module."""
import posixpath
import re


def visible(text):
    """Returns the text with the comments that begin a line blanked, so that line numbers stay the same."""
    return re.sub(r"^<!--.*?-->", lambda comment: "\n" * comment[0].count("\n"), text, flags=re.S | re.M)


def prose(text):
    """Returns the text with its comments and code blocks blanked, so that line numbers stay the same."""
    return re.sub(r"^ *```.*?^ *```", lambda block: "\n" * block[0].count("\n"), visible(text), flags=re.S | re.M)


def slug(heading, separator="-"):
    """Returns the anchor that GitHub gives to a heading."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)


def anchors(text):
    """Returns the anchors of a page's headings."""
    return {slug(heading) for heading in re.findall(r"^#+ (.*)", prose(text), re.M)}


def resolve(page, link):
    """Returns the path and the anchor to which a relative link on a page leads."""
    path, _, anchor = link.partition("#")
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), path)) if path else page, anchor


def links(text):
    """Yields the line number and the address of each relative link."""
    for number, line in enumerate(prose(text).splitlines(), 1):
        for link in re.findall(r"(?:\]\(|^\[[\w-]+\]: )(?![a-z]+:)([^)\s]+)(?:\)|$)", re.sub(r"`[^`]*`", "", line)):
            yield number, link
