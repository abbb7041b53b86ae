"""The bridge's own options, checked."""

from __future__ import annotations

import argparse
from dataclasses import dataclass, field
from urllib.parse import urlsplit

import dtt
from dtt.cli._mqtt import names
from dtt.cli._mqtt.prefix import Prefix
from dtt.cli._mqtt.tls import Tls
from dtt.cli._shared import _options

PORTS = {"mqtt": 1883, "mqtts": 8883}


@dataclass(frozen=True)
class Settings:
    url: str
    host: str
    port: int
    tls: Tls | None
    username: str | None
    password: str | None = field(repr=False)
    outbound: list[str]
    inbound: list[str]
    max_age: float | None
    refill: list[str]
    no_refill: list[str]
    prefix: Prefix
    nick: str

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
    return Settings(
        url=url,
        host=host,
        port=port,
        tls=_tls(scheme, options),
        username=_username(options),
        password=_password(options),
        outbound=outbound,
        inbound=inbound,
        max_age=options.max_age,
        refill=sorted(_filters(options, "refill")),
        no_refill=sorted(_filters(options, "no-refill")),
        prefix=_prefix(options.prefix),
        nick=options.nick,
    )


def _prefix(text: str | None) -> Prefix:
    if text is None:
        return Prefix()

    try:
        levels = names.check_name("the prefix", text.removesuffix("/"))
        if levels.startswith("$") or names.is_reserved(f"{levels}/"):
            raise ValueError(f"names that begin with $ or {names.SITES} are reserved")
    except ValueError as error:
        raise dtt.InvalidArgumentError(f"--prefix {names.shown(text)}: {error}") from None
    return Prefix(f"{levels}/")


def _filters(options: argparse.Namespace, flag: str) -> set[str]:
    filters: list[str] = getattr(options, flag.replace("-", "_"))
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


def _tls(scheme: str, options: argparse.Namespace) -> Tls | None:
    if options.cert_file is None and options.cert_key_file is not None:
        raise dtt.InvalidArgumentError("--cert-key-file: --cert-file is needed as well")
    if scheme == "mqtts":
        return Tls(options.ca_file, options.cert_file, options.cert_key_file)

    if options.ca_file is not None:
        raise dtt.InvalidArgumentError("--ca-file: --broker must begin with mqtts://, or nothing is encrypted")
    if options.cert_file is not None:
        raise dtt.InvalidArgumentError("--cert-file: --broker must begin with mqtts://")
    return None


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
