"""The generated pages of docs/reference/, and the function that renders each."""

from pathlib import Path

from tools.docs import commands, etcd_versions, inventory

REFERENCE = Path(__file__).parents[2] / "docs" / "reference"
PAGES = {
    REFERENCE / "commands.md": commands.page,
    REFERENCE / "etcd-versions.md": etcd_versions.page,
    REFERENCE / "inventory.md": inventory.page,
}
