"""Starts and ends the bridge."""

from __future__ import annotations

import argparse
import contextlib
import queue
import threading
import time
from collections.abc import Callable, Generator
from pathlib import Path

import dtt
from dtt.cli._keeper import _keep
from dtt.cli._mqtt import presence, settings
from dtt.cli._mqtt.broker import POLL_INTERVAL, Broker, not_connected
from dtt.cli._mqtt.inbound import Inbound
from dtt.cli._mqtt.outbound import Outbound
from dtt.cli._mqtt.progress import Progress
from dtt.cli._mqtt.retained import Reconciler
from dtt.cli._mqtt.site import Site, Stopped
from dtt.cli._mqtt.state import State
from dtt.cli._mqtt.table import Table
from dtt.cli._mqtt.throttle import Warnings
from dtt.cli._shared import _health, _job, _limits, _notices, _options, _signals
from dtt.cli._shared._exit import REFUSED, Failed


def run(options: argparse.Namespace) -> int:
    """Runs until a signal comes, or the broker or the topic refuses the bridge."""
    given = settings.read(options)
    tickets = {Path(options.ticket_file).name: _options.ticket("--ticket-file", options.ticket_file)}
    warnings = Warnings()
    failures: queue.SimpleQueue[Exception] = queue.SimpleQueue()

    with _keep.running(options, admins=set()) as keeper, contextlib.ExitStack() as stack:
        if keeper.node.config.topics.delivery.publish_only:
            raise dtt.InvalidArgumentError("delivery.publish_only: true is given, but a bridge stores messages")

        keeper.problem = not_connected(given.url)
        keeper.start(tickets, is_named=lambda _: True)
        [served] = keeper.present()
        if served.failure is not None:
            raise served.failure.error

        [topic] = keeper.topics().values()
        stack.enter_context(_job.reporting_removal(topic))
        stack.callback(warnings.flush, interval=0)
        state = State(keeper.folder / _limits.BRIDGE_STATE, str(topic.id)[:16], given.outbound, given.prefix, warnings)
        stack.callback(state.close)

        _notices.tell(f"bridging as {keeper.node.id}, with {' and '.join(_limits.settings(keeper.node.config))}")
        site = Site(keeper.node, topic, given, state, warnings, Table(topic, given.prefix, state, warnings))
        keeper.holder.further_status = site.status
        broker = stack.enter_context(_bridging(site, failures.put))

        while True:
            is_starting = keeper.problem == not_connected(given.url)
            with contextlib.suppress(queue.Empty):
                raise failures.get(timeout=POLL_INTERVAL if is_starting else _keep.POLL_INTERVAL)

            earlier = keeper.status
            keeper.status = presence.ONLINE if broker.is_connected else presence.OFFLINE
            keeper.problem = broker.problem
            keeper.update(tickets)
            if keeper.status == presence.ONLINE and earlier != presence.ONLINE:
                _notices.tell(f"connected to {given.url}")

            state.save_notes()
            warnings.flush()
            if not is_starting and not keeper.report():
                raise Failed(REFUSED, _health.REMOVED)


@contextlib.contextmanager
def _bridging(site: Site, on_failure: Callable[[Exception], None]) -> Generator[Broker]:
    outbound = Outbound(site)
    broker = Broker(site, outbound.put)
    progress = Progress(site)
    inbound = Inbound(site, broker, progress)
    reconciler = Reconciler(site, broker, outbound, inbound)

    connector = _start(broker.run, on_failure)
    sites = presence.Presence(site, broker)
    jobs = (outbound.run, inbound.run, reconciler.run, broker.report_link, sites.run, progress.run)
    workers = [_start(work, on_failure) for work in jobs]
    try:
        yield broker
    finally:
        # The connections end last, so that the messages under way are acknowledged and need not be repeated.
        site.stopping.set()
        outbound.stop()
        inbound.stop()
        _join(workers)

        broker.stop()
        _join([connector])
        with contextlib.suppress(dtt.DttError):
            progress.record()


def _start(work: Callable[[], None], on_failure: Callable[[Exception], None]) -> threading.Thread:
    def run_and_report() -> None:
        try:
            work()
        except Stopped:
            pass
        except Exception as error:
            on_failure(error)

    thread = threading.Thread(target=run_and_report, name=f"dtt-mqtt-{work.__qualname__}", daemon=True)
    thread.start()
    return thread


def _join(threads: list[threading.Thread]) -> None:
    deadline = time.monotonic() + _signals.GRACE_PERIOD
    for thread in threads:
        thread.join(max(0, deadline - time.monotonic()))
