"""A web server that responds with its version. After SIGTERM it keeps serving until kube-proxy has reacted."""

import os
import signal
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(os.environ["VERSION"].encode())


class Server(ThreadingHTTPServer):
    request_queue_size = 128


def main() -> None:
    server = Server(("", 8080), Handler)
    drain_s = float(os.environ["DRAIN_S"])
    signal.signal(signal.SIGTERM, lambda *_: threading.Timer(drain_s, server.shutdown).start())
    server.serve_forever()


if __name__ == "__main__":
    main()
