"""Shared code of the style checks: file listing, exceptions and the final report.

Each line of the file `exceptions` has the form "KIND SUBJECT  # reason". The reason is required, and an unused
exception is an error.

For shell scripts, `common.py [DIRECTORY...]` prints the file names, each terminated by a zero byte.
"""
import os
import re
import subprocess
import sys
import tempfile

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
os.chdir(ROOT)
NOT_CODE = re.compile(r"""//[^\n]*|/\*.*?(?:\*/|\Z)|"(?:[^"\\\n]|\\.)*["\n]|'(?:[^'\\\n]|\\.)*['\n]""", re.S)


def files(*directories, ends=()):
    """Returns the files below the directories that git tracks or does not ignore."""
    with tempfile.TemporaryDirectory() as empty:
        git = ["git", "-c", "safe.directory=*"]
        if not os.path.exists(".git"):
            # A copy of the sources borrows an empty repository, so that git still applies .gitignore.
            subprocess.run(["git", "init", "--quiet", "--bare", empty], check=True)
            git += ["-c", f"core.excludesFile={os.devnull}", f"--git-dir={empty}", "--work-tree=."]
        listing = subprocess.check_output([*git, "ls-files", "-co", "--exclude-standard", "-z", "--", *directories])
    names = listing.decode().split("\0")
    return sorted({n for n in names if n and os.path.isfile(n) and (not ends or n.endswith(tuple(ends)))})


def read(name):
    with open(name, encoding="utf-8", errors="replace") as f:
        return f.read()


def code_only(text):
    """Returns C source without comments and string contents. Line numbers are preserved."""

    def blank(match):
        found = match[0]
        if found.startswith("//"):
            return ""
        return "\n" * found.count("\n") or " " if found.startswith("/*") else found[0] * 2

    return NOT_CODE.sub(blank, text)


class Check:
    def __init__(self, *kinds):
        self.errors, self.exceptions, self.used = [], {}, set()
        path = os.path.join("tests", "style", "exceptions")
        for number, line in enumerate(read(path).splitlines(), 1):
            entry, _, reason = line.partition("#")
            words = entry.split()
            if not words:
                continue
            if not reason.strip():
                self.errors.append(f"{path}:{number}: an exception needs its reason")
            if words[0] in kinds:
                self.exceptions[(words[0], " ".join(words[1:]))] = f"{path}:{number}"

    def excused(self, kind, what):
        key = (kind, what)
        if key in self.exceptions:
            self.used.add(key)
            return True
        return False

    def error(self, text):
        self.errors.append(text)

    def end(self, checked, unbuilt=()):
        """Prints the result and exits. Unused exceptions of the kinds in unbuilt are allowed, because nothing was
        built.
        """
        for key, where in self.exceptions.items():
            if key not in self.used and key[0] not in unbuilt:
                self.errors.append(f"{where}: this exception is unused. Remove it.")
        for text in self.errors:
            print(text)
        print(f"checked {checked}: {len(self.errors)} error{'' if len(self.errors) == 1 else 's'}")
        sys.exit(1 if self.errors else 0)


if __name__ == "__main__":
    sys.stdout.write("".join(f"{name}\0" for name in files(*sys.argv[1:])))
