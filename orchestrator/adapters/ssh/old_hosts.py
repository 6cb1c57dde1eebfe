"""Sign with an RSA key as `ssh` does for a host that does not announce its signature algorithms properly (RFC 8308).

    the host announces    it accepts        asyncssh on its own
    nothing               only SHA-1        tries only SHA-2
    only SHA-1, in 7.4    also SHA-2        skips the key, unless SHA-1 is allowed

PubkeyAcceptedAlgorithms still decides whether SHA-1 is allowed. See `key_sig_algorithm` in OpenSSH's sshconnect2.c.
"""

from collections.abc import Sequence

import asyncssh

_SHA1 = b"ssh-rsa"
_SHA2 = (b"rsa-sha2-256", b"rsa-sha2-512")


def adapt_rsa_signatures(connection: asyncssh.SSHClientConnection, keys: Sequence[asyncssh.SSHKeyPair]) -> None:
    """Call this after the key exchange, and before the first key is offered."""
    announced: set[bytes] | None = getattr(connection, "_server_sig_algs", None)  # asyncssh has no public way
    if announced is None:
        return
    if not announced:
        for key in keys:
            if _SHA1 in key.sig_algorithms:
                key.sig_algorithms = (_SHA1,)
    elif connection.get_extra_info("server_version", "").startswith("SSH-2.0-OpenSSH_7.4"):
        announced.update(_SHA2)
