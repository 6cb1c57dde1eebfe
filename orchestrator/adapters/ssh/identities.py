"""Chooses the keys and certificates to offer during a login, and their order.

By default sshd lets a client offer only six keys, so the configured keys are offered before the ssh-agent's other keys.
asyncssh on its own would offer the agent's keys first, and would not pair them with certificate files.
"""

import asyncio
import base64
import contextlib
import copy
import logging
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

import asyncssh
from asyncssh import SSHCertificate, SSHKey, SSHKeyPair

from orchestrator.adapters.config.text_file import as_plain_utf8
from orchestrator.adapters.ssh.route import Endpoint
from orchestrator.adapters.user_file import read_file

log = logging.getLogger(__name__)

_DEFAULT_FILES = ("id_ed25519", "id_ecdsa", "id_rsa", "id_ed25519_sk", "id_ecdsa_sk", "id_ed448", "id_dsa")


@dataclass(frozen=True, slots=True)
class _Identity:
    """The key in one key file.

    ``private`` is None if the file is a public key or has a passphrase. Only an ssh-agent can then sign with the key.
    """

    public_data: bytes
    private: SSHKey | None


@contextlib.asynccontextmanager
async def offered_keys(endpoint: Endpoint) -> AsyncIterator[list[SSHKeyPair]]:
    """Yield the keys to offer. The connection to the ssh-agent stays open meanwhile, so that the agent can sign.

    Raises OSError if the key file that the inventory names cannot be read.
    """
    identities, certificates = _read_key_files(endpoint)
    agent = asyncssh.SSHAgentClient(endpoint.agent) if endpoint.agent else None
    try:
        agent_keys: Sequence[SSHKeyPair] = ()
        if agent:
            try:
                agent_keys = await agent.get_keys()
            except (ValueError, OSError) as error:
                log.info("the ssh-agent at %s does not respond: %s", endpoint.agent, error)
        yield _order_offers(endpoint, identities, certificates, agent_keys)
    finally:
        if agent:
            agent.close()
            await asyncio.sleep(0)  # lets the transport close its socket


def _order_offers(
    endpoint: Endpoint,
    identities: Sequence[_Identity],
    certificates: Sequence[SSHCertificate],
    agent_keys: Sequence[SSHKeyPair],
) -> list[SSHKeyPair]:
    """Return each key once, preceded by its certificates. If the ssh-agent holds a key, the agent signs with it."""
    private = {identity.public_data: identity.private for identity in identities if identity.private}
    from_files = [identity.public_data for identity in identities]
    certified = [certificate.key.public_data for certificate in certificates]
    in_agent = [] if endpoint.settings.identities_only else [_plain_key(pair) for pair in agent_keys]
    order = [*from_files, *certified, *in_agent] if endpoint.keys else [*certified, *in_agent, *from_files]
    offers: dict[bytes, SSHKeyPair] = {}
    for key in dict.fromkeys(order):
        key_certificates = [certificate for certificate in certificates if certificate.key.public_data == key]
        pairs = [
            *_offers_from_agent(key, key_certificates, agent_keys),
            *_offers_from_file(private.get(key), key_certificates),
        ]
        for pair in sorted(pairs, key=lambda pair: pair.public_data == key):
            offers.setdefault(pair.public_data, pair)
    return list(offers.values())


def _offers_from_agent(
    key: bytes, certificates: Sequence[SSHCertificate], agent_keys: Sequence[SSHKeyPair]
) -> Iterator[SSHKeyPair]:
    for pair in agent_keys:
        if pair.public_data == key:
            for certificate in certificates:
                certified = copy.copy(pair)
                certified.set_certificate(certificate)
                yield certified
        if _plain_key(pair) == key:
            yield pair


def _offers_from_file(key: SSHKey | None, certificates: Sequence[SSHCertificate]) -> Sequence[SSHKeyPair]:
    if key is None:
        return ()
    return asyncssh.load_keypairs([*((key, certificate) for certificate in certificates), key])


def _plain_key(pair: SSHKeyPair) -> bytes:
    """Return the public key of an ssh-agent entry. If the entry is a certificate, return the key that it certifies."""
    with contextlib.suppress(ValueError):
        line = f"{pair.get_algorithm()} {base64.b64encode(pair.public_data).decode()}"
        return asyncssh.import_certificate(line).key.public_data
    return pair.public_data


def _read_key_files(endpoint: Endpoint) -> tuple[list[_Identity], list[SSHCertificate]]:
    """Read the endpoint's key files and certificate files.

    The files are read again for each login, because short-lived certificates may be renewed while a command runs.
    """
    files = endpoint.keys or tuple(str(Path("~/.ssh", name).expanduser()) for name in _DEFAULT_FILES)
    identities = []
    for file in files:
        content = read_key_file(Path(file)) if file == endpoint.required_key else _read_or_empty(file)
        if identity := _parse_identity(content, _read_or_empty(f"{file}.pub")):
            identities.append(identity)
    adjacent_certificates = (f"{file.removesuffix('.pub')}-cert.pub" for file in files)
    certificates = []
    for file in (
        *endpoint.settings.certificate_file,
        *adjacent_certificates,
        *(file for file in files if file.endswith("-cert.pub")),
    ):
        with contextlib.suppress(ValueError):
            certificates.append(asyncssh.import_certificate(_without_comment(_read_or_empty(file))))
    return identities, certificates


def read_key_file(path: Path) -> bytes:
    """Return a key or a certificate in the encoding that asyncssh expects. Raises OSError."""
    return as_plain_utf8(read_file(path))


def _read_or_empty(file: str) -> bytes:
    try:
        return read_key_file(Path(file))
    except OSError:
        return b""


def _without_comment(content: bytes) -> bytes:
    """Remove the comment from a public key line, because asyncssh rejects some comments."""
    return content if content.lstrip().startswith(b"-") else b" ".join(content.split()[:2])


@lru_cache(maxsize=64)
def _parse_identity(content: bytes, public: bytes) -> _Identity | None:
    """Parse the ``content`` of a key file. If that fails, parse ``public``, the content of its `.pub` file.

    The result is cached, because validating an RSA key takes longer than a login.
    """
    with contextlib.suppress(ValueError):
        key = asyncssh.import_private_key(content)
        return _Identity(key.public_data, key)
    for text in (content, public):
        with contextlib.suppress(ValueError):
            return _Identity(asyncssh.import_public_key(_without_comment(text)).public_data, None)
    return None
