"""Certificates that break a standard, but that clusters have."""

import time

import pytest
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness.certificates import CertificateAuthority
from orchestrator.adapters.certificates import is_foreign_ca, is_key_of, read_certificate
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.backups.host_files import FileKind, HostFile


@pytest.mark.filterwarnings("ignore:Parsed a serial number which wasn't positive")
def test_ca_with_the_serial_number_0_is_read():
    """cryptography has announced an error. The product would then take such a CA for unreadable, without a word."""
    authority = CertificateAuthority.nonconforming("kubernetes")
    other = CertificateAuthority.nonconforming("kubernetes")
    assert authority.certificate.serial_number == 0

    tree = FileTree([HostFile("/ca.crt", FileKind.FILE, 0o644, content=authority.pem)])
    assert read_certificate(tree, "/ca.crt", time.time()).subject == "CN=kubernetes"
    assert is_key_of(authority.pem, authority.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    assert not is_foreign_ca(authority.pem, authority.new_pair("apiserver").certificate)
    assert is_foreign_ca(authority.pem, other.pem)
