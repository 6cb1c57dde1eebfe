"""Whether a backup may leave the laptop unencrypted."""

from collections.abc import Sequence
from enum import StrEnum

from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup, from_different_clusters
from orchestrator.core.backups.locations import Destination
from orchestrator.errors import RefusedError, UnverifiedError

ENCRYPTION_ADVICE = "add --encrypt-to KEY, or accept that with --unencrypted"
FLEET_ADVICE = "set `encrypt_to` in the fleet file, or accept that with --unencrypted"


class Plaintext(StrEnum):
    """What happens to an unencrypted backup for a remote store.

    A script's backup is stored and reported, because a refusal would end backups that nobody watches.
    """

    ACCEPTED = "accepted"
    REFUSED = "refused"
    REPORTED = "reported"

    @classmethod
    def choose(cls, *, unencrypted: bool, is_at_terminal: bool) -> Plaintext:
        if unencrypted:
            return cls.ACCEPTED
        return cls.REFUSED if is_at_terminal else cls.REPORTED


def exposure_refusal(destination: Destination, advice: str) -> RefusedError:
    return RefusedError(f"{destination} would get every Secret in plain text: {advice}")


def exposure_report(path: str, advice: str) -> UnverifiedError:
    return UnverifiedError(f"{path} is stored, but has every Secret in plain text: {advice}")


def refuse_after_encrypted(
    destination: Destination, backups: Sequence[StoredBackup], new: BackupMetadata, advice: str
) -> None:
    """Raise RefusedError if the newest of the cluster's backups there is encrypted: the key was probably forgotten.

    Another cluster with the same name may encrypt its own backups there, which must not end those of this one. If the
    store has only such backups, they count: this cluster may have been emptied or created again.
    """
    own = [backup for backup in backups if not from_different_clusters(backup.metadata, new)]
    newest = max(own or backups, key=lambda backup: backup.taken_at_s, default=None)
    if newest and newest.file.endswith(".age"):
        raise RefusedError(
            f"{destination} would get every Secret in plain text, although {newest.file} there is encrypted: {advice}"
        )
