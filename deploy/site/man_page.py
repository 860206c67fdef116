"""Converts a man page to HTML for the site. The site's hooks and tests/style/links share this module.

mandoc renders the page, and this module replaces its anchors with predictable ones:

- A section or subsection has its title in lower case, with hyphens between the words, such as #the-limit.
- A list item has each name with which it begins, such as #queue-create or #max-deliveries.
- A hyphenated keyword that begins no item has an anchor at its first mention.

If a name occurs again, the later anchors end in -1, -2 and so on. Sections take precedence over items.
"""
import collections
import functools
import os
import re
import subprocess
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

# The classes that mandoc gives to the macros that can name an item.
NAME_CLASSES = {"Cm", "Dv", "Ev", "Fl", "Fn", "Ic", "Li"}

Heading = collections.namedtuple("Heading", "level anchor title")


def is_man_page(path):
    return bool(re.search(r"(^|/)man/[^/]+\.[1-9]$", path))


def title(path):
    """Returns a title such as holdfastd(8)."""
    return re.sub(r"\.(\d)$", r"(\1)", os.path.basename(path))


def text_of(element):
    return " ".join("".join(element.itertext()).split())


def slug(name):
    return re.sub(r"[^\w.]+", "-", re.sub(r"['\u2019]", "", name.lower())).strip("-.")


def leading_names(term):
    """Returns the elements of the comma-separated names with which the term of a list item begins."""
    names = []
    if not (term.text or "").strip():
        for child in term:
            if child.get("class") not in NAME_CLASSES or not slug(text_of(child)):
                break
            names.append(child)
            if (child.tail or "").strip() != ",":
                break
    return names


class ManPage:
    """A converted page. `headings` is its table of contents, and `anchors` is the set of all its anchors."""

    def __init__(self, path):
        self.path, self.anchors = path, set()
        self.title = title(path)
        # The items of these pages are commands, options and keys, which readers look up by name.
        self.is_catalog = path.endswith((".8", ".conf.5"))
        self.root = self._render()
        self._convert_sections()
        self._convert_items(self.root, is_nested=False)
        self._convert_tables()
        self._mark_first_mentions()
        self.headings = [
            Heading(int(element.tag[1]), element.get("id"), text_of(element))
            for element in self.root.iter()
            if element.tag in ("h2", "h3") or (element.tag == "h4" and self.is_catalog)
        ]

    def _render(self):
        """Returns mandoc's HTML without its anchors and permalinks."""
        command = ["mandoc", "-T", "html", "-O", "fragment,man=%N.%S", self.path]
        html = subprocess.run(command, stdout=subprocess.PIPE, encoding="utf-8", check=True).stdout
        html = re.sub(r'<a class="permalink"[^>]*>(.*?)</a>', r"\1", html, flags=re.S)
        html = re.sub(r'&#x2018;(<code class="Li">[^<]*</code>)&#x2019;', r"\1", html)  # Code needs no quotes.
        root = ElementTree.fromstring(f"<body>{html}</body>").find("div")
        for element in root.iter():
            element.attrib.pop("id", None)
            element.attrib.pop("style", None)
        return root

    def _add_anchor(self, element, name):
        anchor, repeats = slug(name), 0
        while anchor in self.anchors:
            repeats += 1
            anchor = f"{slug(name)}-{repeats}"
        self.anchors.add(anchor)
        element.set("id", anchor)

    def _convert_sections(self):
        for heading in [element for element in self.root.iter() if element.tag in ("h1", "h2")]:
            heading.tag = "h2" if heading.tag == "h1" else "h3"
            self._add_anchor(heading, text_of(heading))

    def _convert_items(self, parent, is_nested):
        """Replaces each dt and dd pair below parent with a block, because a dt cannot contain a heading."""
        for child in parent:
            if child.tag == "dl":
                pairs = list(zip(child.findall("dt"), child.findall("dd"), strict=True))
                child.tag, child[:] = "div", [self._item(term, body, is_nested) for term, body in pairs]
                self._convert_items(child, is_nested=True)
            else:
                self._convert_items(child, is_nested)

    def _item(self, term, body, is_nested):
        """Returns the block of one item. Its names become a heading, which makes it a search result of its own."""
        item, names = Element("div", {"class": "item"}), leading_names(term)
        term.tag, term.attrib = "span", {"class": "term"}
        body.tag, body.attrib = "div", {"class": "body"}
        if names:
            # A single ordinary word is usually a value or a field, which would be a misleading search result.
            is_word = all(re.fullmatch(r"[A-Za-z][a-z]*", text_of(name)) for name in names)
            is_result = not is_word or (self.is_catalog and not is_nested)
            heading = SubElement(item, ("h5" if is_nested else "h4") if is_result else "span", {"class": "names"})
            heading.extend(names)
            term[: len(names)] = []
            term.text, names[-1].tail = names[-1].tail, None
            for element, name in zip([heading] + names[1:], names):
                self._add_anchor(element, text_of(name))
        item.extend([term, body])
        return item

    def _convert_tables(self):
        """Removes the class of each table, which the theme requires, and turns a bold first row into a header."""
        for table in self.root.iter("table"):
            if "Bl-column" not in table.get("class"):
                continue
            rows = list(table)
            table.clear()
            if rows[0].find("td/b") is not None:
                for cell in rows[0]:
                    cell.tag = "th"
                SubElement(table, "thead").append(rows.pop(0))
            SubElement(table, "tbody").extend(rows)

    def _mark_first_mentions(self):
        for element in self.root.iter("code"):
            name = text_of(element)
            if element.get("class") == "Cm" and re.fullmatch(r"[a-z]+(-[a-z]+)+", name) and name not in self.anchors:
                self._add_anchor(element, name)

    def link(self):
        """Points the cross references at the pages of the site, and returns the errors. Call it only once."""
        errors = []
        for parent in self.root.iter():
            for before, child, after in zip([None, *parent], parent, [*parent[1:], None]):
                if child.get("class") == "Sx":
                    is_valid = self._link_section(child, before, after)
                elif child.get("class") == "Xr":
                    is_valid = self._link_page(child, (parent.text if before is None else before.tail) or "")
                elif child.get("class") == "Pa" and re.fullmatch(r"docs/.*\.md", text_of(child)):
                    is_valid = self._link_guide(child)
                else:
                    continue
                if not is_valid:
                    errors.append(f"{self.title}: the reference to {text_of(child)} leads to no page or section")
        return errors

    def _referenced_page(self, element):
        """Returns the page to which an element refers, or None if it is not a reference to a page of Holdfast."""
        if element is None or element.get("class") != "Xr":
            return None
        path = os.path.join(os.path.dirname(self.path), re.sub(r"\((\d)\)$", r".\1", text_of(element)))
        return load(path) if os.path.exists(path) else None

    def _link_section(self, reference, before, after):
        """Links to a section of this page, or of the page in "page(7), SECTION" or "SECTION of page(7)"."""
        anchor, pages = slug(text_of(reference)), [self]
        if before is not None and (before.tail or "").strip() in ("", ",", "under"):
            pages.insert(0, self._referenced_page(before))
        if (reference.tail or "").strip() in ("in", "of"):
            pages = [page] if (page := self._referenced_page(after)) else pages
        for page in pages:
            if page and anchor in page.anchors:
                reference.set("href", f"{os.path.basename(page.path)}.html#{anchor}")
                return True
        return False

    def _link_page(self, reference, text_before):
        """Links to a page, or to its section in "SECTION in page(7)". Pages of other projects get no link."""
        page = self._referenced_page(reference)
        if page is None:
            reference.tag, reference.attrib = "span", {"class": "Xr"}
            return "holdfast" not in text_of(reference)
        section = re.search(r"\b([A-Z][A-Z\s-]+)\sin\s+$", text_before)
        anchor = f"#{slug(section[1])}" if section else ""
        reference.set("href", f"{os.path.basename(page.path)}.html{anchor}")
        return not section or slug(section[1]) in page.anchors

    def _link_guide(self, reference):
        """Links a path such as docs/operations/backup.md to its page."""
        path = text_of(reference)
        reference.tag = "a"
        reference.set("href", re.sub(r"^docs/(.*)\.md$", r"../\1.html", path))
        return os.path.exists(os.path.join(os.path.dirname(self.path), "..", path))

    def html(self):
        """Returns the page below its title, with the theme's permalink beside each heading. Call it only once."""
        open_tags = []
        for heading in [element for element in self.root.iter() if re.fullmatch(r"h\d", element.tag)]:
            # Screen readers expect no skipped level, but an item can be in a section without subsections.
            open_tags = [tag for tag in open_tags if tag < heading.tag] + [heading.tag]
            heading.tag = f"h{len(open_tags) + 1}"
            attributes = {"class": "headerlink", "href": f"#{heading.get('id')}", "title": "Permanent link"}
            SubElement(heading, "a", attributes).text = "\u00b6"
        for block in self.root.iter("pre"):
            block.set("tabindex", "0")  # A keyboard can then scroll a wide block.
        return ElementTree.tostring(self.root, "unicode", method="html")


@functools.cache
def load(path):
    return ManPage(path)
