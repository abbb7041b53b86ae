"""The tickets of ``dtt keep`` mark the keeper, so the commands take no other member's word while it is down."""

from __future__ import annotations

import argparse
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually
from holders import one_way
from test_cli_scripts import PATIENT, Shell, announced, ended

import dtt
from dtt import blocking, cli
from dtt.cli._scripts import _sub
from dtt.cli._shared._exit import Failed


def stop_keeper_with_a_value(shell: Shell, folder: Path) -> tuple[dtt.NodeId, dtt.Ticket]:
    """Runs ``dtt keep`` for a moment. Returns the keeper's id and its ticket, which the commands use from now on."""
    keeper = shell.start("keep", "--dir", folder, shell.ticket_file)
    keeper_id = announced(keeper)
    invitation = folder / "invitations" / shell.ticket_file.name
    eventually(invitation.exists, "the keeper has written its ticket")
    shell.ticket = dtt.Ticket(invitation.read_text())
    shell.ticket_file = folder.with_name("marked.ticket")
    shell.ticket_file.write_text(str(shell.ticket))
    assert shell.run("set", "price", "-m", "10", *PATIENT)[0] == 0
    keeper.terminate()
    ended(keeper)
    return keeper_id, shell.ticket


def join(shell: Shell, ticket: dtt.Ticket) -> blocking.Topic:
    node = shell.stack.enter_context(blocking.Node(shell.testnet.node_config()))
    return shell.stack.enter_context(node.join(ticket))


@one_way("a holder would wait for the keeper that its own ticket marks")
def test_the_commands_fail_and_name_the_keeper_that_is_down(shell: Shell, tmp_path: Path) -> None:
    keeper_id, _ = stop_keeper_with_a_value(shell, tmp_path / "keeper")
    # The new ticket names a reader, and marks the keeper because the reader's options name that keeper.
    reader = shell.member(options=f"delivery.keepers={keeper_id}")
    shell.stack.enter_context(reader.events())

    commands = [
        ("get", "price"),
        ("delete", "--filter", "#"),
        ("sub", "--since", "1h", "--until-caught-up"),
        ("pub", "-m", "reading"),
        ("set", "lamp", "-m", "on"),
    ]
    started = [shell.start(*command, "--wait", "8") for command in commands]
    for command, (code, _, errors) in zip(commands, map(ended, started), strict=True):
        assert (code, f"the ticket marks the keeper {keeper_id}" in errors) == (cli.NOBODY, True), (command, errors)


@one_way("a holder would wait for the keeper that its own ticket marks")
def test_the_keepers_own_ticket_makes_a_program_wait_for_it(shell: Shell, tmp_path: Path) -> None:
    plain = shell.ticket_file
    keeper_id, ticket = stop_keeper_with_a_value(shell, tmp_path / "keeper")
    topic = join(shell, ticket)
    other = join(shell, topic.ticket(addresses=True))
    topic.joined(PATIENCE)

    with other.events(), pytest.raises(dtt.TimeoutError, match=f"marks the keeper {keeper_id}"):
        topic.values("price", timeout=2)
    with pytest.raises(Failed, match=f"marks the keeper {keeper_id}"):
        _sub._check_idle(topic, argparse.Namespace(wait=None, until_caught_up=True), _sub.NEIGHBOR_TIMEOUT)

    announced(shell.start("keep", "--dir", tmp_path / "keeper", plain))
    assert topic.values("price", timeout=PATIENCE)["price"].content == b"10"
