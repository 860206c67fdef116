"""Compares the occurrences of 1,000 random cron expressions with those of cronsim.

Usage: compare.py PROGRAM [SEED]. `tests/run cron` installs cronsim and runs this file. A difference passes only if it is
of a kind that explain() knows, and a simulated clock confirms our result.
"""
import random
import subprocess
import sys
from collections import Counter
from datetime import datetime, timezone
from itertools import islice
from pathlib import Path
from zoneinfo import ZoneInfo, reset_tzpath

from cronsim import CronSim, CronSimError

CASES, OCCURRENCES, DAY = 1000, 10, 86400
# Python may bring another release of the zones than the one that Holdfast reads.
ZONE_DIR = "/usr/share/zoneinfo"
reset_tzpath([ZONE_DIR])
ZONES = """Africa/Cairo Africa/Casablanca America/Havana America/New_York America/Nuuk America/Santiago America/St_Johns
Antarctica/Troll Asia/Jerusalem Australia/Lord_Howe Europe/Berlin Europe/Dublin Pacific/Apia Pacific/Chatham""".split()
MONTHS = dict(enumerate("jan feb mar apr may jun jul aug sep oct nov dec".split(), 1))
WEEKDAYS = dict(enumerate("SUN MON TUE WED THU FRI SAT".split()))


def local(secs, zone):
    return datetime.fromtimestamp(secs, zone).replace(tzinfo=None)


def shift(begin, end, zone):
    """Returns the change of the zone's offset in seconds."""
    return (local(end, zone) - local(begin, zone)).total_seconds() - (end - begin)


def random_transition(rng, zone):
    """Returns the start of an hour with a transition. Years after 2037 use the footer of the zone's file."""
    while True:
        day = int(datetime(rng.randint(2005, 2060), 1, 1, tzinfo=timezone.utc).timestamp()) + rng.randrange(366) * DAY
        if shift(day, day + DAY, zone):
            return next(hour for hour in range(day, day + DAY, 3600) if shift(hour, hour + 3600, zone))


def random_field(rng, star_share, low, high, likely, names=None, extensions=()):
    def item():
        first, last = (
            (names or {}).get(n, n) if rng.random() < 0.3 else n for n in sorted(rng.sample(range(low, high + 1), 2))
        )
        step = rng.randint(1, high)
        return str(
            rng.choice([likely, likely, first, f"{first}-{last}", f"{first}-{last}/{step}", f"*/{step}", *extensions])
        )

    return "*" if rng.random() < star_share else ",".join(item() for _ in range(rng.randint(1, 3)))


def random_expression(rng, near):
    weekday = near.isoweekday()
    fields = [
        random_field(rng, 0.1, 0, 59, rng.choice([0, 15, 30, 45])),
        random_field(rng, 0.2, 0, 23, (near.hour + rng.randint(0, 1)) % 24),
        random_field(rng, 0.6, 1, 31, near.day, extensions=["L"]),
        random_field(rng, 0.7, 1, 12, near.month, MONTHS),
        random_field(rng, 0.6, 0, 7, weekday, WEEKDAYS, [f"{weekday}L", f"{weekday}#{rng.randint(1, 5)}"]),
    ]
    return " ".join(fields)


class BoundedCronSim(CronSim):
    """Ends a search that loops."""

    steps = 0

    def tick(self, *args, **kwargs):
        self.steps += 1
        if self.steps > 100_000:
            raise TimeoutError
        super().tick(*args, **kwargs)


def cronsim_times(text, zone, start):
    """Returns the occurrences according to cronsim, or None if its search does not end."""
    try:
        return [
            int(time.timestamp())
            for time in islice(BoundedCronSim(text, datetime.fromtimestamp(start, zone)), OCCURRENCES)
        ]
    except CronSimError:
        return []
    except TimeoutError:
        return None


def has_fixed_times(text):
    return not any(field.startswith("*") for field in text.split()[:2])


def simulated_times(text, zone, start):
    """Applies the rule in cron.h to each minute around the matching local times, which cronsim lists without a zone."""
    search = CronSim(text, local(start - DAY, zone))
    matches = set()
    for match in search:
        matches.add(match)
        if match > local(start + DAY, zone):
            break
    matches.update(islice(search, 200))  # A gap can remove 120 matches.
    days = {int(match.replace(tzinfo=zone).timestamp()) // DAY + n for match in matches for n in (-1, 0, 1)}
    pending, is_fixed = sorted(matches, reverse=True), has_fixed_times(text)
    for day in sorted(days):
        for secs in range(day * DAY, (day + 1) * DAY, 60):
            now, count = local(secs, zone), len(pending)
            while pending and pending[-1] <= now:
                pending.pop()
            if secs > start and (len(pending) < count if is_fixed else now in matches):
                yield secs


def explain(text, zone, start, ours, theirs):
    """Returns the kind of a difference, or None if it is unknown."""
    if ours != list(islice(simulated_times(text, zone, start), OCCURRENCES)):
        return None
    if has_fixed_times(text):
        if theirs and theirs[0] <= start and datetime.fromtimestamp(start, zone).fold:
            return (
                "after a start in the second pass of a repeated hour, cronsim returns a past time from the first pass"
            )
    elif any(
        shift(secs - 1, secs, zone) > 0 and local(secs - 1, zone).hour == 23 for secs in set(theirs or []) - set(ours)
    ):
        return "cronsim returns a midnight that the clock skips, although the expression has a wildcard"
    elif zone.key in ("Australia/Lord_Howe", "Pacific/Chatham", "America/St_Johns"):
        # Lord Howe shifts by 30 minutes. Chatham shifts at 45 minutes past the hour, and St. John's did at 00:01 until 2011.
        if theirs is None or theirs != sorted(set(theirs)):
            return "cronsim jumps back and loops at a shift that does not start and end on the hour"
        if {secs for secs in theirs if secs <= ours[-1]} < set(ours):
            return "cronsim misses matching times after a shift that does not start and end on the hour"
    return None


def main():
    rng, kinds = random.Random(int(sys.argv[2]) if len(sys.argv) > 2 else 1), Counter()
    for _ in range(CASES):
        zone = ZoneInfo(rng.choice(ZONES))
        transition = random_transition(rng, zone)
        start = transition + rng.randint(-rng.choice([0, 3600, DAY]), 7200)
        text = random_expression(rng, local(transition, zone))
        file = Path(ZONE_DIR, zone.key).read_bytes()
        output = subprocess.check_output([sys.argv[1], text, str(start * 1000), str(OCCURRENCES)], input=file)
        ours, theirs = [int(line) for line in output.split()], cronsim_times(text, zone, start)
        kind = "the results are equal" if ours == theirs else explain(text, zone, start, ours, theirs)
        kinds[kind] += 1
        if kind is None:
            print(f"'{text}' in {zone} after {datetime.fromtimestamp(start, zone)}")
            print(f"  Holdfast: {ours}\n  cronsim: {theirs}")
    failed = kinds.pop(None, 0)
    for kind, count in kinds.most_common():
        print(f"note {count}: {kind}")
    print(f"{CASES - failed} passed, {failed} failed")
    sys.exit(failed > 0)


main()
