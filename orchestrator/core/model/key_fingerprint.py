"""What plans and backups record of an encryption key."""

from orchestrator.frozen import Frozen


class KeyFingerprint(Frozen):
    """Tells an encryption key from another of the same name. It reveals nothing of the key.

    Attributes:
        key: The provider and the name, such as `aescbc key1`.
        fingerprint: The first 12 digits of the sha256 of the key's base64 text and a newline.
    """

    key: str
    fingerprint: str
