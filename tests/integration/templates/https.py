"""A real HTTPS server on 127.0.0.1, for scripts that ask one."""

from __future__ import annotations

import shutil
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread


@contextmanager
def https_server(handler: type[BaseHTTPRequestHandler], certificate: Path, client_ca: Path) -> Iterator[int]:
    """Yield its port. ``certificate`` is NAME.crt with NAME.key next to it. A client may show a certificate of
    ``client_ca``, or none."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, certificate.with_suffix(".key"))
    context.load_verify_locations(client_ca)
    context.verify_mode = ssl.CERT_OPTIONAL
    httpd = ThreadingHTTPServer(("127.0.0.1", 0), handler)
    httpd.handle_error = lambda *_: None  # type: ignore[method-assign]  # one case is a client that refuses the server
    httpd.socket = context.wrap_socket(httpd.socket, server_side=True, do_handshake_on_connect=False)
    thread = Thread(target=httpd.serve_forever)
    thread.start()
    try:
        yield httpd.server_port
    finally:
        httpd.shutdown()
        httpd.server_close()
        thread.join()


OLD_CURL = f"""case " $* " in *" --connect-to "* | *" --no-alpn "*) echo "curl: option is unknown" >&2; exit 2 ;; esac
exec {shutil.which("curl")} "$@"
"""
"""A stand-in for curl 7.29 of Red Hat 7: it refuses younger options."""
