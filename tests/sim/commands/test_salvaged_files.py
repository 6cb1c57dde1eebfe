"""`finish` deletes a salvaged snapshot from the laptop only if the cluster has its data."""

import pytest

from orchestrator.app.salvage.request import new_salvage_path
from orchestrator.core.backups.catalog import BackupMetadata, format_metadata
from orchestrator.etcd.snapshot import read_snapshot
from tests.sim.commands.site import simulate
from tests.unit.core.applications.objects import stored


def keep_as_salvaged(site, name=None):
    """A stand-in for the salvage, which keeps the site's backup."""
    path = new_salvage_path()
    if name:
        path = path.with_name(name)
    content = (site.directory / "backup.db").read_bytes()
    metadata = BackupMetadata(
        cluster=site.world.inventory.cluster,
        taken_at_utc="2027-01-01T00:00:00Z",
        host="master-1",
        member="etcd0",
        etcd_version="3.5.0",
        cluster_id="",
        shared_files={},
        encryption_keys=(),
        snapshot=read_snapshot(memoryview(content)).facts,
    )
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    path.with_suffix(".json").write_text(format_metadata(metadata))
    return path


@pytest.mark.parametrize("later", ["nothing", "rollback", "another restore"])
def test_finish_deletes_only_the_files_whose_data_the_cluster_continues(later):
    async def story(site):
        await site.back_up()
        other_data = keep_as_salvaged(site)
        await site.change(lambda shop: shop.add(stored("Namespace", "newer")))
        await site.back_up()
        restored = [keep_as_salvaged(site), keep_as_salvaged(site)]
        named = keep_as_salvaged(site, "salvaged-master-1.db")
        run = (await site.restore()).plan.run
        if later == "rollback":
            await site.undo()
        elif later == "another restore":
            (site.directory / "backup.db").write_bytes(other_data.read_bytes())
            await site.restore()

        await site.undo("finish", run, dry_run=True)
        assert all(path.exists() for path in restored)
        await site.undo("finish", run)
        is_deleted = later == "nothing"
        for path in restored:
            assert path.exists() is not is_deleted
            assert path.with_suffix(".json").exists() is not is_deleted
            (line,) = (line for line in site.shown_plan.lost if str(path) in line)
            assert line.startswith("not deleted") is not is_deleted
        assert other_data.exists()
        assert named.exists()

    simulate(story)
