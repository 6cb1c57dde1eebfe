"""The shell command that copies one file from a secrets archive to the laptop, for an operator who must edit it."""

from orchestrator.core.backups.locations import HostLocation, LocalLocation, Location, SftpLocation
from orchestrator.core.inventory.host_commands import line_on_host
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.text import shell_line
from orchestrator.errors import NextStep, suggest_external


def suggest_extraction(archive: Location, member: str, identity: str, inventory: Inventory) -> NextStep:
    """Return a command that prints the path of the copy. ``member`` is the file's name in the archive.

    mktemp makes a private file whatever the umask, outside a working directory that may be shared. The archive is
    decrypted only on the laptop, so a sudo that logs its output sees no key.
    """
    decrypt = shell_line(("age", "-d", "-i", identity))
    extract = shell_line(("tar", "-xOf", "-", member))
    pipeline = f"{_printing_command(archive, inventory)} | {decrypt} | {extract}"
    return suggest_external(f'copy=$(mktemp) && {pipeline} >"$copy" && echo "$copy"')


def _printing_command(archive: Location, inventory: Inventory) -> str:
    if isinstance(archive, LocalLocation):
        return shell_line(("cat", archive.path))
    if isinstance(archive, HostLocation):
        return line_on_host(archive.host, shell_line(("cat", archive.path)), inventory)
    if isinstance(archive, SftpLocation):
        return shell_line(("ssh", f"ssh://{archive.login}", shell_line(("cat", archive.path.removeprefix("~/")))))
    if archive.scheme == "az":
        return shell_line(("az", "storage", "blob", "download", "-c", archive.bucket, "-n", archive.key))
    if archive.scheme == "gs":
        return shell_line(("gcloud", "storage", "cat", str(archive)))
    return shell_line(("aws", "s3", "cp", str(archive), "-"))
