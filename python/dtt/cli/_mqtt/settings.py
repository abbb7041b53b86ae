"""The bridge's own options, checked."""

from __future__ import annotations

import argparse
import ssl
from dataclasses import dataclass, field
from urllib.parse import urlsplit

import dtt
from dtt.cli import _files, _options
from dtt.cli._mqtt import names

PORTS = {"mqtt": 1883, "mqtts": 8883}


@dataclass(frozen=True)
class Settings:
    url: str
    host: str
    port: int
    tls: ssl.SSLContext | None
    username: str | None
    password: str | None = field(repr=False)
    outbound: list[str]
    inbound: list[str]
    max_age: float | None

    @property
    def filters(self) -> list[str]:
        return sorted({*self.outbound, *self.inbound})


def read(options: argparse.Namespace) -> Settings:
    both = _filters(options, "both")
    outbound = sorted(both | _filters(options, "out"))
    inbound = sorted(both | _filters(options, "in"))
    if not outbound and not inbound:
        raise dtt.InvalidArgumentError("--out, --in or --both is needed, with a filter such as 'cabin/#'")

    url = options.broker.strip()
    scheme, host, port = _address(url)
    tls = _tls(scheme, options.ca_file)
    return Settings(url, host, port, tls, _username(options), _password(options), outbound, inbound, options.max_age)


def _filters(options: argparse.Namespace, flag: str) -> set[str]:
    filters: list[str] = getattr(options, flag)
    for filter in filters:
        try:
            names.check_filter(filter)
        except ValueError as error:
            raise dtt.InvalidArgumentError(f"--{flag} {names.shown(filter)}: {error}") from None
    return set(filters)


def _address(url: str) -> tuple[str, str, int]:
    """The errors do not quote the URL, which may have a password."""
    if "@" in url:
        raise dtt.InvalidArgumentError("--broker: give credentials with --username and --password-file, not in the URL")

    wrong = dtt.InvalidArgumentError("--broker: mqtt://HOST[:PORT] or mqtts://HOST[:PORT] is needed, PORT 1 to 65535")
    try:
        parts = urlsplit(url)
        port = parts.port
        host = (parts.hostname or "").encode("idna").decode()
    except ValueError:
        raise wrong from None

    if parts.scheme not in PORTS or not host or port == 0 or parts.path.strip("/") or parts.query or parts.fragment:
        raise wrong
    return parts.scheme, host, port or PORTS[parts.scheme]


def _tls(scheme: str, ca_file: str | None) -> ssl.SSLContext | None:
    if ca_file is None:
        return ssl.create_default_context() if scheme == "mqtts" else None
    if scheme != "mqtts":
        raise dtt.InvalidArgumentError("--ca-file: --broker must begin with mqtts://, or nothing is encrypted")

    # Bundles have comments that are not ASCII.
    certificates = _options.file_text("--ca-file", ca_file).encode("ascii", "ignore").decode()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        context.load_verify_locations(cadata=certificates)
    except (ssl.SSLError, ValueError) as error:
        raise dtt.InvalidArgumentError(f"--ca-file {_files.shown(ca_file)}: no PEM certificates: {error}") from None
    return context


def _username(options: argparse.Namespace) -> str | None:
    try:
        return None if options.username is None else names.check_string("--username", options.username)
    except ValueError as error:
        raise dtt.InvalidArgumentError(str(error)) from None


def _password(options: argparse.Namespace) -> str | None:
    if options.password_file is None:
        return None
    if options.username is None:
        raise dtt.InvalidArgumentError("--password-file: --username is needed as well")

    password = _options.file_text("--password-file", options.password_file)
    if (size := len(password.encode())) > names.MAX_BYTES:
        raise dtt.InvalidArgumentError(f"--password-file has {size} bytes, at most {names.MAX_BYTES} are possible")
    return password
