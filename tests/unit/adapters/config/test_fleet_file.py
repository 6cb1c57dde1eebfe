"""Loading a fleet file: its inventories and their backup policies."""

from pathlib import Path

import pytest
import yaml

from orchestrator.adapters.config.fleet_file import load_fleet
from orchestrator.core.inventory.fleet import BackupPolicy, FleetCluster, choose_clusters
from orchestrator.errors import UsageError
from tools.docs.markdown import ROOT, read


def write_fleet(directory: Path, text: str) -> Path:
    for name in ("prod-1.yml", "prod-2.yaml", "lab/x.yml", "lab/notes.txt"):
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_text("")
    (directory / "fleet.yml").write_text(f"format: 1\nclusters:\n{text}")
    return directory / "fleet.yml"


def names(clusters: tuple[FleetCluster, ...], directory: Path) -> list[str]:
    return [str(Path(cluster.inventory).relative_to(directory)) for cluster in clusters]


def test_files_directories_and_patterns_are_expanded(tmp_path: Path) -> None:
    file = write_fleet(
        tmp_path,
        "  - {inventories: [lab, gone.yml], backups: kept}\n"
        "  - {inventories: ['*/x.yml', '.'], labels: {stage: prod}, backups: 's3://b/c', keep: 3, max_age: 12h}\n",
    )
    clusters = load_fleet(file)
    assert names(clusters, tmp_path) == ["lab/x.yml", "gone.yml", "prod-1.yml", "prod-2.yaml"]
    assert [cluster.policy.backups for cluster in clusters] == [str(tmp_path / "kept")] * 2 + ["s3://b/c"] * 2
    assert (clusters[3].policy.keep, clusters[3].policy.max_age) == (3, 12 * 3600)


def test_directory_without_inventories_stays_in_list(tmp_path: Path) -> None:
    (tmp_path / "empty").mkdir()
    clusters = load_fleet(write_fleet(tmp_path, "  - inventories: [empty, 'fl*.yml']\n"))
    assert names(clusters, tmp_path) == ["empty/*.yml", "fl*.yml"]


def test_inventory_with_two_spellings_is_one_cluster(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("lab")
    clusters = load_fleet(write_fleet(tmp_path, "  - inventories: [lab, lab/../lab/x.yml, link, '**/x.yml']\n"))
    assert names(clusters, tmp_path) == ["lab/x.yml"]


def test_invalid_pattern_is_refused(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="invalid pattern"):
        load_fleet(write_fleet(tmp_path, "  - inventories: ['lab/**.yml']\n"))


def test_labels_and_shards_select_clusters(tmp_path: Path) -> None:
    clusters = load_fleet(
        write_fleet(tmp_path, "  - inventories: [lab]\n  - {inventories: ['.'], labels: {stage: prod}}\n")
    )
    assert names(choose_clusters(clusters, {"stage": "prod"}, ""), tmp_path) == ["prod-1.yml", "prod-2.yaml"]
    shards = [choose_clusters(clusters, {}, f"{number}/2") for number in range(2)]
    assert [names(selected, tmp_path) for selected in shards] == [["lab/x.yml", "prod-2.yaml"], ["prod-1.yml"]]
    for labels, shard, message in (({"stage": "lab"}, "", "no cluster"), ({}, "2/2", "invalid shard")):
        with pytest.raises(UsageError, match=message):
            choose_clusters(clusters, labels, shard)


@pytest.mark.parametrize("clusters", [3, 60])
def test_job_shards_cover_each_cluster_once(clusters: int) -> None:
    job = yaml.safe_load(read(ROOT / "docs/fleet/job.yml"))["spec"]
    shard = job["template"]["spec"]["containers"][0]["args"][-1]
    fleet = [FleetCluster(f"{number}.yml", BackupPolicy(), {}) for number in range(clusters)]
    pods = [shard.replace("$(JOB_COMPLETION_INDEX)", str(index)) for index in range(job["completions"])]
    inventories = [cluster.inventory for pod in pods for cluster in choose_clusters(fleet, {}, pod)]
    assert sorted(inventories) == sorted(cluster.inventory for cluster in fleet)


@pytest.mark.parametrize(
    ("text", "message"),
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
def test_error_names_file_and_line(tmp_path: Path, text: str, message: str) -> None:
    with pytest.raises(UsageError, match=r"fleet\.yml:3:") as caught:
        load_fleet(write_fleet(tmp_path, text))
    assert message in caught.value.message


@pytest.mark.parametrize(
    "text", ["  - {inventories: [a.yml], max_age: 1x}\n", "  - inventories: [no]\n", "  - {a\n", "  - !x y\n"]
)
def test_one_mistake_gives_one_error(tmp_path: Path, text: str) -> None:
    with pytest.raises(UsageError) as caught:
        load_fleet(write_fleet(tmp_path, text))
    assert len(caught.value.message.splitlines()) == 1


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_any_encoding_crlf_and_scalar_lists_are_accepted(tmp_path: Path, encoding: str) -> None:
    file = write_fleet(tmp_path, "  -   inventories :  lab  \n\n      encrypt_to: age1abc\n")
    file.write_text(file.read_text(), encoding, newline="\r\n")
    (cluster,) = load_fleet(file)
    assert (cluster.inventory, cluster.policy.encrypt_to) == (str(tmp_path / "lab/x.yml"), ("age1abc",))


@pytest.mark.parametrize("period", ["3600", "'3600'", "1h", "hourly"])
def test_max_age_is_seconds_or_a_period(tmp_path: Path, period: str) -> None:
    (cluster,) = load_fleet(write_fleet(tmp_path, f"  - {{inventories: lab, max_age: {period}}}\n"))
    assert cluster.policy.max_age == 3600


def test_empty_file_is_refused(tmp_path: Path) -> None:
    (tmp_path / "fleet.yml").write_text("# nothing\n")
    with pytest.raises(UsageError, match=r"fleet\.yml:1:1 the file is empty$"):
        load_fleet(tmp_path / "fleet.yml")
