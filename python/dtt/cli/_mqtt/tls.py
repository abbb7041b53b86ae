"""The certificates for ``mqtts://``."""

from __future__ import annotations

import os
import ssl

import dtt
from dtt.cli._shared import _files, _options


class Tls:
    """Its calls raise InvalidArgumentError for a file that cannot be used."""

    def __init__(self, ca_file: str | None, cert_file: str | None, key_file: str | None) -> None:
        self._ca_file = ca_file
        self._trusted = "" if ca_file is None else _options.file_text("--ca-file", ca_file)
        self._cert_file = cert_file
        self._key_file = key_file
        self._paths = [path for path in (cert_file, key_file) if path is not None]
        # A pipe can be read only once.
        self._is_renewable = all(map(os.path.isfile, self._paths))
        self._version = self._present_version()
        self.context = self._new_context()

    def renew(self) -> None:
        """Reads the client certificate again if it has changed. After an error, the earlier one stays in use."""
        version = self._present_version()
        if self._cert_file is None or not self._is_renewable or version == self._version:
            return

        # A new context loads all of the system's certificates, which is too slow to repeat while a file is wrong.
        _load_certificate(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), self._cert_file, self._key_file)
        self.context = self._new_context()
        self._version = version

    def _present_version(self) -> list[object]:
        try:
            return [_files.version(os.stat(path)) for path in self._paths]
        except OSError:
            return []

    def _new_context(self) -> ssl.SSLContext:
        context = ssl.create_default_context() if self._ca_file is None else _trusting(self._ca_file, self._trusted)
        if self._cert_file is not None:
            _load_certificate(context, self._cert_file, self._key_file)
        return context


def _trusting(ca_file: str, text: str) -> ssl.SSLContext:
    # Bundles have comments that are not ASCII.
    certificates = text.encode("ascii", "ignore").decode()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        context.load_verify_locations(cadata=certificates)
    except (ssl.SSLError, ValueError) as error:
        raise dtt.InvalidArgumentError(f"--ca-file {_files.shown(ca_file)}: no PEM certificates: {error}") from None
    return context


def _load_certificate(tls: ssl.SSLContext, cert_file: str, key_file: str | None) -> None:
    given = f"--cert-file {_files.shown(cert_file)}"
    if key_file is not None:
        given += f" with --cert-key-file {_files.shown(key_file)}"

    # Without this callback, OpenSSL would ask at the terminal, which a service lacks.
    def refuse_passphrase() -> str:
        raise dtt.InvalidArgumentError(f"{given}: the key has a passphrase; remove it with openssl pkey")

    try:
        tls.load_cert_chain(cert_file, key_file, refuse_passphrase)
    except ssl.SSLError as error:
        raise dtt.InvalidArgumentError(
            f"{given}: a PEM certificate and its key (--cert-key-file) are needed: {error}"
        ) from None
    except OSError as error:
        raise dtt.InvalidArgumentError(f"{given}: {error.strerror}") from None
