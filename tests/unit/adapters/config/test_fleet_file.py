"""The file of a fleet: which inventories it names, and whose backups are where."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from orchestrator.adapters.config.fleet_file import load_fleet
from orchestrator.core.inventory.fleet import BackupPolicy, FleetCluster, choose_clusters
from orchestrator.errors import UsageError
from tools.docs.markdown import ROOT, read


def written(folder: Path, text: str) -> Path:
    for name in ("prod-1.yml", "prod-2.yaml", "lab/x.yml", "lab/notes.txt"):
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text("")
    (folder / "fleet.yml").write_text(f"format: 1\nclusters:\n{text}")
    return folder / "fleet.yml"


def names(found: tuple[FleetCluster, ...], folder: Path) -> list[str]:
    return [str(Path(it.inventory).relative_to(folder)) for it in found]


def test_files_folders_and_patterns(tmp_path: Path) -> None:
    file = written(
        tmp_path,
        "  - {inventories: [lab, gone.yml], backups: kept}\n"
        "  - {inventories: ['*/x.yml', '.'], labels: {stage: prod}, backups: 's3://b/c', keep: 3, max_age: 12h}\n",
    )
    found = load_fleet(file)
    assert names(found, tmp_path) == ["lab/x.yml", "gone.yml", "prod-1.yml", "prod-2.yaml"]
    assert [it.policy.backups for it in found] == [str(tmp_path / "kept")] * 2 + ["s3://b/c"] * 2
    assert (found[3].policy.keep, found[3].policy.max_age) == (3, 12 * 3600)


def test_folder_without_inventories_stays_in_the_list(tmp_path: Path) -> None:
    (tmp_path / "empty").mkdir()
    found = load_fleet(written(tmp_path, "  - inventories: [empty, 'fl*.yml']\n"))
    assert names(found, tmp_path) == ["empty/*.yml", "fl*.yml"]


def test_inventory_with_two_spellings_is_one_cluster(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("lab")
    found = load_fleet(written(tmp_path, "  - inventories: [lab, lab/../lab/x.yml, link, '**/x.yml']\n"))
    assert names(found, tmp_path) == ["lab/x.yml"]


def test_invalid_pattern_is_refused(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="invalid pattern"):
        load_fleet(written(tmp_path, "  - inventories: ['lab/**.yml']\n"))


def test_labels_and_shards_choose(tmp_path: Path) -> None:
    found = load_fleet(written(tmp_path, "  - inventories: [lab]\n  - {inventories: ['.'], labels: {stage: prod}}\n"))
    assert names(choose_clusters(found, {"stage": "prod"}, ""), tmp_path) == ["prod-1.yml", "prod-2.yaml"]
    shards = [choose_clusters(found, {}, f"{number}/2") for number in range(2)]
    assert [names(it, tmp_path) for it in shards] == [["lab/x.yml", "prod-2.yaml"], ["prod-1.yml"]]
    for labels, shard, said in (({"stage": "lab"}, "", "no cluster"), ({}, "2/2", "invalid shard")):
        with pytest.raises(UsageError, match=said):
            choose_clusters(found, labels, shard)


@pytest.mark.parametrize("clusters", [3, 60])
def test_pods_of_the_job_share_the_fleet(clusters: int) -> None:
    job = yaml.safe_load(read(ROOT / "docs/fleet/job.yml"))["spec"]
    shard = job["template"]["spec"]["containers"][0]["args"][-1]
    fleet = [FleetCluster(f"{number}.yml", BackupPolicy(), {}) for number in range(clusters)]
    pods = [shard.replace("$(JOB_COMPLETION_INDEX)", str(index)) for index in range(job["completions"])]
    found = [it.inventory for pod in pods for it in choose_clusters(fleet, {}, pod)]
    assert sorted(found) == sorted(it.inventory for it in fleet)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("  - {inventory: a.yml}\n", 'unknown key; did you mean "inventories"?'),
        ("  - {inventories: [a.yml], max_age: soon}\n", "invalid period 'soon'"),
        ("  - {inventories: [a.yml], compress: lzma}\n", "lzma is not one of zstd, gzip"),
        ("  - {inventories: []}\n", "is empty"),
        ("  - {inventories: [a.yml], backups: ~nobody-of-that-name/b}\n", "backups: the home directory"),
        ("  - {inventories: [~nobody-of-that-name/a.yml]}\n", "inventories[0]: the home directory"),
        ("  - {inventories: [a.yml], backups: 'ftp://a/b'}\n", "unsupported scheme"),
    ],
)
def test_faults_name_their_place(tmp_path: Path, text: str, said: str) -> None:
    with pytest.raises(UsageError, match=r"fleet\.yml:3:") as caught:
        load_fleet(written(tmp_path, text))
    assert said in caught.value.message


@pytest.mark.parametrize(
    "text", ["  - {inventories: [a.yml], max_age: 1w}\n", "  - inventories: [no]\n", "  - {a\n", "  - !x y\n"]
)
def test_one_fault_adds_no_second_one(tmp_path: Path, text: str) -> None:
    with pytest.raises(UsageError) as caught:
        load_fleet(written(tmp_path, text))
    assert len(caught.value.message.splitlines()) == 1


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_encodings_line_ends_and_single_values(tmp_path: Path, encoding: str) -> None:
    file = written(tmp_path, "  -   inventories :  lab  \n\n      encrypt_to: age1abc\n")
    file.write_text(file.read_text(), encoding, newline="\r\n")
    (cluster,) = load_fleet(file)
    assert (cluster.inventory, cluster.policy.encrypt_to) == (str(tmp_path / "lab/x.yml"), ("age1abc",))
