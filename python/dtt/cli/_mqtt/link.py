"""Opens the connections to the broker, and fetches its retained messages."""

from __future__ import annotations

import contextlib
import dataclasses
import time
from collections.abc import Callable, Generator, Sequence

import dtt
from dtt.cli._mqtt import names, packets
from dtt.cli._mqtt.connection import SESSION_EXPIRY, WINDOW, Connection, Disconnected, OnPacket
from dtt.cli._mqtt.library import topic_matches_sub
from dtt.cli._mqtt.message import availability
from dtt.cli._mqtt.mirror import Mirror
from dtt.cli._mqtt.site import Site
from dtt.cli._shared._exit import Failed

#: In seconds: a fetch is given up when no new name has come for the first time, or after the second time in all.
FETCH_SILENCE = 5
FETCH_LIMIT = 300

_FETCH_POLL_INTERVAL = 0.02


@dataclasses.dataclass(frozen=True)
class Link:
    """Two connections that begin and end together."""

    session: Connection
    """It carries the messages in both directions."""
    observer: Connection
    """It fills the mirror. Unlike the session, it also gets the bridge's own messages, in the broker's order."""
    mirror: Mirror

    def check(self) -> None:
        self.session.check()
        self.observer.check()


@contextlib.contextmanager
def connect(site: Site, on_packet: OnPacket, announce: Callable[[Connection], None]) -> Generator[Link]:
    """``announce`` gets the session before the fetch. Raises Disconnected, or Failed if the broker refuses."""
    _renew_certificate(site)
    with contextlib.closing(Connection(site.settings, site.client_id, on_packet)) as session:
        _resume(site, session)
        announce(session)

        mirror = Mirror(site)
        with contextlib.closing(_open_observer(site, mirror)) as observer:
            mirror.end_fetch(_fetch(site, observer, mirror))
            yield Link(session, observer, mirror)


def _renew_certificate(site: Site) -> None:
    """A renewal may have replaced only one of the two files so far."""
    if site.settings.tls is not None:
        try:
            site.settings.tls.renew()
        except dtt.InvalidArgumentError as error:
            site.warnings.add("the client certificate cannot be read, so the earlier one is used", str(error))


def _resume(site: Site, session: Connection) -> None:
    state = site.state
    session.resume_session(will=availability(names.LINK, False))
    if state.session.get("subscribed") and not session.was_resumed:
        advice = "check mosquitto's persistence and persistent_client_expiration"
        site.warnings.add("the broker has lost the bridge's session, with any messages that waited in it", advice)

    if session.session_expiry < SESSION_EXPIRY:
        detail = (
            f"{session.session_expiry} s in place of {SESSION_EXPIRY} s; a longer stop of the bridge loses messages"
        )
        site.warnings.add_once("the broker has shortened the bridge's session", detail)

    for filter, identifier in state.subscriptions.items():
        session.subscribe(filter, identifier)
    for filter in state.obsolete:
        session.unsubscribe([filter])
    state.forget_obsolete()

    # A session without subscriptions has nothing to lose, and a broker may not save it.
    state.session.set("subscribed", bool(state.subscriptions))
    state.save_notes()


def _open_observer(site: Site, mirror: Mirror) -> Connection:
    client_id = f"{site.client_id}-watch"

    # Some brokers end a connection whose will or subscription they deny. The bridge works without these two.
    with contextlib.suppress(Disconnected, Failed), contextlib.ExitStack() as on_failure:
        observer = Connection(site.settings, client_id, mirror.on_packet)
        on_failure.callback(observer.close)
        observer.start_clean(will=availability(site.state_name, False))
        with contextlib.suppress(Failed):
            observer.observe([names.LINK, f"{names.SITES}#"])
        observer.round_trip()
        on_failure.pop_all()
        return observer

    with contextlib.ExitStack() as on_failure:
        observer = Connection(site.settings, client_id, mirror.on_packet)
        on_failure.callback(observer.close)
        observer.start_clean()
        on_failure.pop_all()
    return observer


def _fetch(site: Site, observer: Connection, mirror: Mirror) -> bool:
    """Subscribes to the filters, and returns whether all their retained messages have come.

    A broker queues all retained messages of a request at once. Its queue may hold those of each filter but not their
    sum, so each filter has its own request.
    """
    deadline = time.monotonic() + FETCH_LIMIT
    filters = [filter for filter in site.settings.filters if filter != names.LINK]
    outcomes = [_fetch_filter(site, observer, mirror, filter, deadline) for filter in filters]
    return all(outcomes)


def _fetch_filter(site: Site, observer: Connection, mirror: Mirror, filter: str, deadline: float) -> bool:
    """Returns whether all retained messages of the filter have come.

    MQTT does not signal their end, and mosquitto silently drops all packets from the point where its queue is full. So
    the bridge asks for ``dtt/link`` last, if it may read that name, and then for an acknowledgment.
    """
    filters = [filter]
    expected_copies = mirror.link_copies
    if expected_copies:
        filters.append(names.LINK)
        expected_copies += sum(topic_matches_sub(each, names.LINK) for each in filters)

    observer.observe(filters)
    last_request = observer.start_round_trip()

    def has_all() -> bool:
        return observer.is_answered(last_request) and mirror.link_copies >= expected_copies

    grown_at = time.monotonic()
    while not has_all() and time.monotonic() < min(grown_at + FETCH_SILENCE, deadline):
        size = mirror.size()
        site.sleep(_FETCH_POLL_INTERVAL)
        observer.check()
        if mirror.size() > size:
            grown_at = time.monotonic()

    # A broker that was only slow delivers the rest before this answer.
    observer.round_trip()
    is_complete = has_all()
    observer.forget(last_request)
    return is_complete


def retained_qos(site: Site, wanted: Sequence[str]) -> dict[str, int]:
    """The QoS with which the broker retains each name, as far as the broker tells.

    The observer cannot know, because it subscribes with QoS 0. With QoS 1, its messages could wait in the broker's queue
    while a round trip overtakes them.
    """
    found: dict[str, int] = {}
    if not wanted:
        return found

    def note(connection: Connection, first_byte: int, body: bytes) -> None:
        publication = packets.decode_publish(first_byte, body)
        connection.acknowledge([publication])
        if publication.message.retain:
            found[publication.message.name] = publication.message.qos

    reader = Connection(site.settings, f"{site.client_id}-qos", note)
    with contextlib.closing(reader), contextlib.suppress(Disconnected, Failed):
        reader.start_clean()
        for start in range(0, len(wanted), WINDOW):
            site.sleep(0)
            reader.observe(wanted[start : start + WINDOW], qos=1)
            reader.unsubscribe(wanted[start : start + WINDOW])
    return found
