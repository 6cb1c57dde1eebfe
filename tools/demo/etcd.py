"""A client for the demo's etcd members, using etcd's JSON gateway over TLS.

Keys and values are base64, 64-bit numbers are strings. Source: etcd api/etcdserverpb/rpc.proto@v3.5.1.
"""

import base64
import http.client
import json
import ssl
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tenacity import retry, retry_if_exception_type, stop_after_attempt, wait_fixed

PORT = 2379
PEER_PORT = 2380
TIMEOUT_S = 5.0
OPERATIONS_PER_TXN = 128  # etcd's default --max-txn-ops


class MemberUnavailableError(Exception):
    """The member does not respond, because it is not running or has no quorum."""


class Member:
    """A client for one member. It logs in with the certificates in the laptop's home."""

    def __init__(self, address: str, laptop: Path) -> None:
        self._address = address
        self._context = ssl.create_default_context(cafile=laptop / "ca.crt")
        self._context.load_cert_chain(laptop / "client.crt", laptop / "client.key")

    def call(self, path: str, request: Mapping[str, Any]) -> dict[str, Any]:
        """Send one request. Raises MemberUnavailableError."""
        connection = http.client.HTTPSConnection(self._address, PORT, timeout=TIMEOUT_S, context=self._context)
        try:
            connection.request("POST", path, json.dumps(request))
            response = connection.getresponse()
            body = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise MemberUnavailableError(f"{self._address}: {error}") from error
        finally:
            connection.close()
        if response.status != 200:
            raise MemberUnavailableError(f"{self._address}: {body.decode(errors='replace').strip()}")
        result: dict[str, Any] = json.loads(body)
        return result

    def put(self, pairs: Mapping[str, bytes], *, are_new: bool = False) -> None:
        """Write all pairs in batches. Raises MemberUnavailableError.

        With ``are_new``, a batch requires that its first key is absent. An API server creates objects under this
        condition, and only that tells a creation from an update in the WAL.
        """
        puts = [
            {"request_put": {"key": _encoded(key.encode()), "value": _encoded(value)}} for key, value in pairs.items()
        ]
        for start in range(0, len(puts), OPERATIONS_PER_TXN):
            batch = puts[start : start + OPERATIONS_PER_TXN]
            is_absent = {"key": batch[0]["request_put"]["key"], "target": "MOD", "mod_revision": 0}
            self._write({"compare": [is_absent] if are_new else [], "success": batch})

    @retry(
        retry=retry_if_exception_type(MemberUnavailableError),
        stop=stop_after_attempt(5),
        wait=wait_fixed(1),
        reraise=True,
    )
    def _write(self, transaction: Mapping[str, Any]) -> None:
        """Send a transaction, with retries because the leader may change on a busy machine. Puts are idempotent."""
        self.call("/v3/kv/txn", transaction)

    def pairs(self, prefix: str) -> dict[str, bytes]:
        """Return the keys under ``prefix`` from this member's local store. Raises MemberUnavailableError."""
        end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
        keys = {"key": _encoded(prefix.encode()), "range_end": _encoded(end.encode())}
        result = self.call("/v3/kv/range", {**keys, "serializable": True})
        return {
            base64.b64decode(pair["key"]).decode(): base64.b64decode(pair.get("value", ""))
            for pair in result.get("kvs", ())
        }

    def revision(self) -> int:
        """Return the store's revision, using a quorum read. Raises MemberUnavailableError."""
        result = self.call("/v3/kv/range", {"key": _encoded(b"/"), "count_only": True})
        return int(result["header"]["revision"])


def _encoded(raw: bytes) -> str:
    return base64.b64encode(raw).decode()
