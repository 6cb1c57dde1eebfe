"""The keys and certificates that a login offers, in order.

sshd allows six offers by default, so named keys come before the agent's others. asyncssh alone offers the agent's keys
first, and pairs no certificate file with them.
"""

from __future__ import annotations

import asyncio
import contextlib
import copy
import logging
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

import asyncssh
from asyncssh import SSHCertificate, SSHKey, SSHKeyPair
from asyncssh.public_key import decode_ssh_certificate

from orchestrator.adapters.ssh.route import Endpoint

log = logging.getLogger(__name__)

_DEFAULT_FILES = ("id_ed25519", "id_ecdsa", "id_rsa", "id_ed25519_sk", "id_ecdsa_sk", "id_ed448", "id_dsa")


@dataclass(frozen=True, slots=True)
class _Identity:
    """A key file. ``private`` is None if only an agent can sign: for a public key, or a key with a passphrase."""

    public_data: bytes
    private: SSHKey | None


@contextlib.asynccontextmanager
async def offered_keys(endpoint: Endpoint) -> AsyncIterator[list[SSHKeyPair]]:
    """Yield the keys to offer, and keep the agent open to sign with them. Raises OSError for a missing key file."""
    identities, certificates = _read_files(endpoint)
    agent = asyncssh.SSHAgentClient(endpoint.agent) if endpoint.agent else None
    try:
        held: Sequence[SSHKeyPair] = ()
        if agent:
            try:
                held = await agent.get_keys()
            except (ValueError, OSError) as error:
                log.info("the ssh-agent at %s does not answer: %s", endpoint.agent, error)
        yield _order(endpoint, identities, certificates, held)
    finally:
        if agent:
            agent.close()
            await asyncio.sleep(0)  # lets the transport close its socket


def _order(
    endpoint: Endpoint,
    identities: Sequence[_Identity],
    certificates: Sequence[SSHCertificate],
    held: Sequence[SSHKeyPair],
) -> list[SSHKeyPair]:
    """Return each key once, after its certificates. The agent signs for all keys that it holds."""
    private = {identity.public_data: identity.private for identity in identities if identity.private}
    from_files = [identity.public_data for identity in identities]
    certified = [certificate.key.public_data for certificate in certificates]
    in_agent = [] if endpoint.identities_only else [_plain_key(pair) for pair in held]
    order = [*from_files, *certified, *in_agent] if endpoint.keys else [*certified, *in_agent, *from_files]
    offers: dict[bytes, SSHKeyPair] = {}
    for key in dict.fromkeys(order):
        own = [certificate for certificate in certificates if certificate.key.public_data == key]
        pairs = [*_from_agent(key, own, held), *_from_file(private.get(key), own)]
        for pair in sorted(pairs, key=lambda pair: not pair.has_cert):
            offers.setdefault(pair.public_data, pair)
    return list(offers.values())


def _from_agent(key: bytes, certificates: Sequence[SSHCertificate], held: Sequence[SSHKeyPair]) -> Iterator[SSHKeyPair]:
    for pair in held:
        if pair.public_data == key:
            for certificate in certificates:
                certified = copy.copy(pair)
                certified.set_certificate(certificate)
                yield certified
        if _plain_key(pair) == key:
            yield pair


def _from_file(key: SSHKey | None, certificates: Sequence[SSHCertificate]) -> Sequence[SSHKeyPair]:
    if key is None:
        return ()
    return asyncssh.load_keypairs([*((key, certificate) for certificate in certificates), key])


def _plain_key(pair: SSHKeyPair) -> bytes:
    """Return the public key of an agent's entry, which may be a certificate."""
    if pair.has_cert:
        with contextlib.suppress(ValueError):
            return decode_ssh_certificate(pair.public_data).key.public_data
    return pair.public_data


def _read_files(endpoint: Endpoint) -> tuple[list[_Identity], list[SSHCertificate]]:
    """Read the files for each login, because short-lived certificates are renewed during a run."""
    files = endpoint.keys or tuple(str(Path("~/.ssh", name).expanduser()) for name in _DEFAULT_FILES)
    identities = []
    for file in files:
        content = Path(file).read_bytes() if file == endpoint.required_key else _content(file)
        if identity := _identity(content, _content(f"{file}.pub")):
            identities.append(identity)
    beside = (f"{file.removesuffix('.pub')}-cert.pub" for file in files)
    certificates = []
    for file in (*endpoint.certificates, *beside, *(file for file in files if file.endswith("-cert.pub"))):
        with contextlib.suppress(ValueError):
            certificates.append(asyncssh.import_certificate(_without_comment(_content(file))))
    return identities, certificates


def _content(file: str) -> bytes:
    try:
        return Path(file).read_bytes()
    except OSError:
        return b""


def _without_comment(content: bytes) -> bytes:
    """Cut a public key's line after the key: asyncssh rejects some comments."""
    return content if content.lstrip().startswith(b"-") else b" ".join(content.split()[:2])


@lru_cache(maxsize=64)
def _identity(content: bytes, public: bytes) -> _Identity | None:
    """Parse a key file, cached: validating an RSA key for each host costs more than the login."""
    with contextlib.suppress(ValueError):
        key = asyncssh.import_private_key(content)
        return _Identity(key.public_data, key)
    for text in (content, public):
        with contextlib.suppress(ValueError):
            return _Identity(asyncssh.import_public_key(_without_comment(text)).public_data, None)
    return None
