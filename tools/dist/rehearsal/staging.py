"""A stand-in for npm's staged publishing, on loopback, in front of a registry that lacks it.

Like npm toward a token, it refuses to publish directly. A staged version reaches the registry once it is approved.

usage: staging.py PORT REGISTRY_URL
"""

from __future__ import annotations

import json
import sys
import uuid
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qs, quote, urlsplit
from urllib.request import Request, urlopen

REGISTRY = sys.argv[2].rstrip("/")


@dataclass
class Staged:
    name: str
    version: str
    #: What npm has sent, which is also the body of a direct upload.
    upload: bytes


#: The versions that wait for approval, by their ids.
waiting: dict[str, Staged] = {}


class Staging(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        url = urlsplit(self.path)
        if url.path != "/-/stage":
            self.send_response(307)
            self.send_header("Location", REGISTRY + self.path)
            self.end_headers()
            return

        names = parse_qs(url.query).get("package")
        items = [
            {"id": stage_id, "packageName": staged.name, "version": staged.version}
            for stage_id, staged in waiting.items()
            if names is None or staged.name in names
        ]
        self.answer(200, {"items": items, "total": len(items)})

    def do_PUT(self) -> None:
        self.read_body()
        self.answer(403, {"error": "E_STAGE_REQUIRED"})

    def do_POST(self) -> None:
        body = self.read_body()
        stage_id = self.path.removeprefix("/-/stage/").removesuffix("/approve")
        if self.path.startswith("/-/stage/package/"):
            self.stage(body)
        elif stage_id in waiting:
            self.approve(waiting.pop(stage_id))
        else:
            self.send_error(404)

    def stage(self, upload: bytes) -> None:
        package = json.loads(upload)
        (version,) = package["versions"]
        if any((staged.name, staged.version) == (package["name"], version) for staged in waiting.values()):
            self.answer(409, {"error": "this version is staged already"})
            return

        stage_id = str(uuid.uuid4())
        waiting[stage_id] = Staged(package["name"], version, upload)
        self.answer(201, {"stageId": stage_id})

    def approve(self, staged: Staged) -> None:
        url = f"{REGISTRY}/{quote(staged.name, safe='@')}"
        urlopen(Request(url, staged.upload, {"Content-Type": "application/json"}, method="PUT")).close()
        self.answer(200, {})

    def read_body(self) -> bytes:
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def answer(self, status: int, body: object) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


HTTPServer(("127.0.0.1", int(sys.argv[1])), Staging).serve_forever()
