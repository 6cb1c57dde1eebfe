"""The one search for databases, WALs and snapshots on a master, and its parser."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from orchestrator.core import timeouts
from orchestrator.core.backups.foreign import ListedFile
from orchestrator.core.backups.writers import read_untrusted
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import url_host
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.model.call import Script
from orchestrator.core.text import printable, to_int

_COPY = re.compile(
    r"^((?:[0-9]{1,12} ){4})([0-9a-f]{1,16}) (present|damaged) (same|ours|other|unknown):?([0-9a-f-]*) (/.{1,1000})$",
    re.MULTILINE,
)
_FILE = re.compile(r"^file ([0-9]{1,15}) ([0-9]{1,12}) (/.{1,1000})$", re.MULTILINE)
_SEARCH_S = 10
_BRIEF_SEARCH_S = 2
_IS_OURS = {"same": True, "ours": True, "other": False, "unknown": None}


@dataclass(frozen=True, slots=True)
class DataCopy:
    """A `member` directory that no etcd uses.

    Attributes:
        is_ours: Whether it has the master's CA or peer URL. Otherwise its ``kube_system_uid`` is read.
    """

    directory: str
    written_s: int
    is_ours: bool | None
    has_live_uid: bool = False
    created_s: int = 0
    restored_s: int = 0
    wal_written_s: int = 0
    wal_first_index: int = 0
    is_damaged: bool = False
    kube_system_uid: str = ""

    @property
    def last_written_s(self) -> int:
        return max(self.written_s, self.wal_written_s)

    def was_replaced(self, born_s: float) -> bool:
        """Count a damaged copy only if it ends before the live cluster began: the damage may have erased its UID."""
        return not (self.has_live_uid or (self.is_damaged and 0 < born_s < self.written_s))


@dataclass(frozen=True, slots=True)
class EarlierData:
    """The traces of a member's earlier data.

    Attributes:
        unmounted: A configured mount point above etcd's data on which nothing is mounted.
        created_s: When the member first started, in seconds since 1970; 0 if that is unknown.
        deleted_at: The revision that deleted nearly all keys, of which there were ``keys_before``; 0 if none is known.
        restored_s: When `snapshot restore` created the member's data; 0 if it did not, or etcd has purged the trace.
        files: The files that may be snapshots.
        untrusted: Why only the operator may choose each of these copies and files.
        places: Whether each place was searched completely.
    """

    unmounted: str = ""
    created_s: int = 0
    copies: tuple[DataCopy, ...] = ()
    deleted_at: int = 0
    keys_before: int = 0
    restored_s: int = 0
    files: tuple[ListedFile, ...] = ()
    untrusted: Mapping[str, str] = field(default_factory=dict)
    places: Mapping[str, bool] = field(default_factory=dict)


def earlier_data_query(
    facts: HostFacts,
    usual: EtcdConfig | None = None,
    *,
    lists_all: bool = False,
    served_uid: str | None = None,
    is_brief: bool = False,
    reads_history: bool = True,
) -> Script:
    """``served_uid`` identifies the cluster that the other members serve, and ``usual`` has their settings.

    | the member                     | copies are compared with | its history is searched for a mass deletion |
    | ------------------------------ | ------------------------ | ------------------------------------------- |
    | runs, with a quorum            | its own kube-system UID  | with ``reads_history``                      |
    | does not, but the others serve | ``served_uid``           | no                                          |
    | does not, and nothing serves   | no UID                   | no                                          |
    """
    live = facts.member.live
    values = {"data": "/var/lib/etcd", "member": "/var/lib/etcd/member", "prefix": facts.api.etcd_prefix}
    if etcd := facts.member.config or usual:
        values |= {**client_values(etcd), "data": etcd.data, "member": etcd.member_path}
        values["own_url"] = "" if url_host(etcd.peer_url) == "localhost" else etcd.peer_url
    if facts.member.config:
        values["etcd_uid"] = facts.member.config.owner.partition(":")[0]
    values["cluster_ca"] = facts.api.client_ca
    values["lists_all"] = "yes" if lists_all else ""
    values["seconds"] = str(_BRIEF_SEARCH_S if is_brief else _SEARCH_S)
    values["answer_s"] = str(
        _share_timeout_s(is_brief=is_brief, has_quorum=facts.member.has_quorum or bool(served_uid))
    )
    values["owners_s"] = "0" if is_brief else str(_SEARCH_S)
    if live and facts.member.has_quorum:
        values["uid"] = live.kube_system_uid or ""
        if reads_history:  # the API server recreates kube-system soon after a deletion, when there are few other keys
            values["revision"] = str(live.kube_system_revision or live.revision or "")
    elif served_uid:  # a copy of that cluster's data does not show that it has replaced another
        values |= {"uid": served_uid, "lists_all": "yes"}
    return Script(file="observe/earlier_data.sh", values=values, timeout_s=timeouts.QUERY_S)


def _share_timeout_s(*, is_brief: bool, has_quorum: bool) -> int:
    """Return how long a network share may take to respond."""
    if is_brief:
        return 1
    if has_quorum:
        return 3
    return _SEARCH_S  # a share that is slow to wake up may have the data to restore


def read_earlier_data(facts: Mapping[str, str]) -> EarlierData:
    found = facts.get("found", "")[:500_000]
    copies = [_read_copy(*row) for row in _COPY.findall(found)]
    files = [ListedFile(path, int(size), int(time)) for size, time, path in _FILE.findall(found)]
    done = set(re.findall(r"^done (/.*)", found, re.MULTILINE))
    revision, before, after = (*map(to_int, facts.get("key_drop", "")[:100].split()), 0, 0, 0)[:3]
    return EarlierData(
        unmounted=printable(facts.get("unmounted", "")[:1000].strip().partition("\n")[0]),
        created_s=to_int(facts.get("member_created", "")),
        copies=tuple(copy for copy in copies if copy.directory.isprintable()),
        deleted_at=revision if before > 10 * after else 0,
        keys_before=before,
        restored_s=to_int(facts.get("member_restored", "")),
        files=tuple(file for file in files if file.name.isprintable()),
        untrusted=read_untrusted(facts.get("untrusted", "")),
        places={place: place in done for place in re.findall(r"^place (/.*)", found, re.MULTILINE)},
    )


def _read_copy(times: str, wal_start: str, database: str, owner: str, uid: str, path: str) -> DataCopy:
    written_s, created_s, restored_s, wal_s = map(int, times.split())
    copy = DataCopy(path, written_s, _IS_OURS[owner], owner == "same", created_s, restored_s, wal_s, int(wal_start, 16))
    copy = replace(copy, kube_system_uid=uid)
    # The time of a damaged database is that of the damage.
    return replace(copy, written_s=wal_s, is_damaged=True) if database == "damaged" else copy
