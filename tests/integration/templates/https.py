"""A real HTTPS server on 127.0.0.1 for scripts that send requests."""

import shutil
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread


@contextmanager
def https_server(handler: type[BaseHTTPRequestHandler], certificate: Path, client_ca: Path) -> Iterator[int]:
    """Run a server and yield its port.

    ``certificate`` is NAME.crt, next to NAME.key. A client certificate signed by ``client_ca`` is optional.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, certificate.with_suffix(".key"))
    context.load_verify_locations(client_ca)
    context.verify_mode = ssl.CERT_OPTIONAL
    httpd = ThreadingHTTPServer(("127.0.0.1", 0), handler)
    httpd.handle_error = lambda *_: None  # type: ignore[method-assign]  # some clients reject the server on purpose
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
"""A stub for curl 7.29 (Red Hat 7) that rejects newer options."""
