"""A proxy between a bridge and its mosquitto, which imitates the behavior of other brokers."""

from __future__ import annotations

import contextlib
import socket
import socketserver
import threading
from collections.abc import Callable

from mqtt_sites import Site, Sites

#: Returns what is passed on in place of a packet. An OSError ends the connection.
Rewrite = Callable[[bytes], bytes]


def interpose(sites: Sites, site: Site, from_broker: Rewrite = bytes, to_broker: Rewrite = bytes) -> None:
    """Makes the site's next bridge connect through a proxy."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", site.port)) as broker:
                replies = threading.Thread(target=_relay, args=(broker, self.request, from_broker), daemon=True)
                replies.start()
                _relay(self.request, broker, to_broker)
                replies.join()

    server = sites.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    sites.callback(server.shutdown)
    site.url = f"mqtt://127.0.0.1:{server.server_address[1]}"


def _relay(source: socket.socket, sink: socket.socket, rewrite: Rewrite) -> None:
    with contextlib.suppress(OSError), source.makefile("rb") as stream:
        while header := stream.read(1):
            length = 0
            for shift in (0, 7, 14, 21):
                header += stream.read(1)
                length |= (header[-1] & 0x7F) << shift
                if header[-1] < 0x80:
                    break
            sink.sendall(rewrite(header + stream.read(length)))

    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)
