"""The argument of ``--since``: a duration, or a time in ISO 8601."""

from __future__ import annotations

import argparse
import contextlib
import re
from datetime import UTC, datetime, timedelta

from dtt import _dtt

#: Unlike ``fromisoformat``, it takes the zone ``UTC``, and tells a date from its midnight and an invalid time from a duration.
ISO_TIME = re.compile(
    r"(?P<year>\d{4})(?P<hyphen>-?)(?P<month>\d\d)(?P=hyphen)(?P<day>\d\d)"
    r"(?:[T ](?P<hour>\d\d)(?::?(?P<minute>\d\d)(?::?(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?)?)?"
    r" ?(?P<zone>Z|UTC|[+-]\d\d(?::?\d\d)?)?)?",
    re.ASCII,
)
#: Such as 01/02/2027, 08:00, or a number, which could be seconds, a year or a Unix time.
AMBIGUOUS = re.compile(r"\d+|\d\d?:\d\d.*|\d\d?[-/.]\d\d?([-/.]\d*)?([ T]\d.*)?")
#: By ISO 8601, the end of `2027-01-31 08-15` is a zone, but people mean minutes.
HYPHEN_FOR_COLON = re.compile(r"[\d-]+ \d\d-\d\d")
FORMS = "a duration such as 2h, or a time such as '2027-01-31 08:00'"
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def ago(seconds: float) -> datetime:
    """No ``sent_at`` is before the epoch, so a longer duration ends there."""
    now = datetime.now(UTC)
    return EPOCH if seconds >= now.timestamp() else now - timedelta(seconds=seconds)


def parse(text: str) -> datetime:
    """The time that the argument names, with a zone."""
    text = text.strip()
    if AMBIGUOUS.fullmatch(text) or HYPHEN_FOR_COLON.fullmatch(text):
        raise argparse.ArgumentTypeError(f"{text!r} is ambiguous: write {FORMS}")

    if match := ISO_TIME.fullmatch(text.upper()):
        try:
            return _time_of(match)
        except (ValueError, OverflowError, OSError) as error:
            raise argparse.ArgumentTypeError(f"{text!r} is no valid time: {error}") from None

    seconds = _dtt.parse_time(text) if text.isprintable() else None
    if seconds is None:
        raise argparse.ArgumentTypeError(f"{text!r} is given, {FORMS} is needed")
    return ago(seconds)


def future_warning(since: datetime) -> str | None:
    """None unless the time lies in the future. The usual cause is a time in UTC that was typed without its zone."""
    now = datetime.now(UTC).replace(microsecond=0)
    if since - now < timedelta(seconds=1):
        return None

    written = since.replace(tzinfo=None).isoformat(" ", "seconds")
    warning = f"--since: {since.isoformat(' ', 'seconds')} lies in the future"
    if not since.utcoffset():
        return f"{warning}; it is {now:%Y-%m-%d %H:%M:%S} UTC now, and {now.astimezone()} in local time"

    # The last hours of the year 9999 have no time in UTC.
    with contextlib.suppress(OverflowError):
        warning += f", at {since.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC"
    return f"{warning}; it is {now:%Y-%m-%d %H:%M:%S} UTC now; if the time is meant as UTC, write '{written}Z'"


def _time_of(match: re.Match[str]) -> datetime:
    fields = match.groupdict("00")
    written = "{year}-{month}-{day}T{hour}:{minute}:{second}.{fraction:0<6.6}".format_map(fields)

    if match["hour"] is None:
        # If midnight is repeated, this is the first one. If it is skipped, this is the time at which the day begins.
        return datetime.fromtimestamp(datetime.fromisoformat(written).timestamp(), UTC).astimezone()

    zone = match["zone"]
    if zone is None:
        return _local(datetime.fromisoformat(written))

    offset = "+0000" if zone in ("Z", "UTC") else zone.ljust(5, "0")
    return datetime.strptime(written + offset, "%Y-%m-%dT%H:%M:%S.%f%z")


def _local(time: datetime) -> datetime:
    """A change of daylight saving time repeats or skips an hour."""
    first = time.timestamp()
    second = time.replace(fold=1).timestamp()

    if first < second:
        choices = " or ".join(time.replace(fold=fold).astimezone().isoformat() for fold in (0, 1))
        raise argparse.ArgumentTypeError(f"'{time}' is ambiguous, since the clocks go back then: write {choices}")
    if first > second:
        raise ValueError("the local clocks skip it")
    return time.astimezone()
