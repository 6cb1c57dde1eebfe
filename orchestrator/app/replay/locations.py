"""Where a master may have WAL files."""

from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.model.script_header import ScriptValues


def wal_locations(cluster: Cluster, host: str, etcd: EtcdConfig, base_directory: str = "") -> ScriptValues:
    """Return the input of `observe/wal.sh`: where a master may have copies of the WAL."""
    return {
        "data": etcd.data,
        "member": etcd.member_path,
        "wal": etcd.wal_dir,
        "state": cluster.inventory.host(host).paths.state,
        "cluster": cluster.inventory.cluster,
        "base_directory": base_directory,
    }
