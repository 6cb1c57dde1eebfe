"""The query for the data that an empty, damaged or new member had before, and its parser."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.backups.foreign import backup_directory_search, may_be_cron_snapshot
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import url_host
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.model.call import Script
from orchestrator.core.text import printable, to_int

_COPY = re.compile(r"^([0-9]{1,12}) (same|ours|other|unknown) (/.{1,1000})$", re.MULTILINE)
_IS_OURS = {"same": True, "ours": True, "other": False, "unknown": None}


@dataclass(frozen=True, slots=True)
class DataCopy:
    """A `member` directory that no etcd uses. ``is_ours`` is None if its cluster is unknown."""

    directory: str
    written_s: int
    is_ours: bool | None
    has_live_uid: bool = False


@dataclass(frozen=True, slots=True)
class EarlierData:
    """The traces of a member's earlier data.

    Attributes:
        unmounted: A configured mount point above etcd's data on which nothing is mounted.
        created_s: When the member first started, in seconds since 1970; 0 if that is unknown.
        deleted_at: The revision that deleted nearly all keys, of which there were ``keys_before``; 0 if none is known.
        may_have_backups: False if the usual directories were listed completely, and no file is named like a snapshot.
    """

    unmounted: str = ""
    created_s: int = 0
    copies: tuple[DataCopy, ...] = ()
    deleted_at: int = 0
    keys_before: int = 0
    may_have_backups: bool = True

    @property
    def has_replaced_cluster(self) -> bool:
        return any(not copy.has_live_uid for copy in self.copies)


def earlier_data_query(
    facts: HostFacts, *, is_split: bool = False, served_uid: str | None = None, lists_backups: bool = False
) -> Script:
    """``served_uid`` identifies the cluster that the other members serve."""
    etcd = facts.member.config
    live = facts.member.live
    assert etcd is not None
    values = {**client_values(etcd), "data": etcd.data, "member": etcd.member_path, "prefix": facts.api.etcd_prefix}
    values["cluster_ca"] = facts.api.client_ca
    values["own_url"] = "" if url_host(etcd.peer_url) == "localhost" else etcd.peer_url
    values["is_split"] = "yes" if is_split else ""
    if live and facts.member.has_quorum:
        # The API server recreates kube-system soon after a deletion, when there are still few other keys.
        values |= {"uid": live.kube_system_uid or "", "revision": str(live.kube_system_revision or live.revision or "")}
    elif served_uid:  # a copy of that cluster's data does not show that it has replaced another
        values |= {"uid": served_uid, "is_split": "yes"}
    search = backup_directory_search() if lists_backups else ()
    return Script(file="observe/earlier_data.sh", values={**values, "search": search}, timeout_s=timeouts.QUERY_S)


def read_earlier_data(facts: Mapping[str, str]) -> EarlierData:
    rows = _COPY.findall(facts.get("other_databases", "")[:20_000])
    copies = [DataCopy(path, int(time), _IS_OURS[owner], owner == "same") for time, owner, path in rows]
    revision, before, after = (*map(to_int, facts.get("key_drop", "")[:100].split()), 0, 0, 0)[:3]
    return EarlierData(
        unmounted=printable(facts.get("unmounted", "")[:1000].strip().partition("\n")[0]),
        created_s=to_int(facts.get("member_created", "")),
        copies=tuple(copy for copy in copies if copy.directory.isprintable()),
        deleted_at=revision if before > 10 * after else 0,
        keys_before=before,
        may_have_backups=_may_have_backups(facts.get("backup_files", "").splitlines()),
    )


def _may_have_backups(listing: list[str]) -> bool:
    is_complete = listing[-1:] == ["end"] and "unreadable" not in listing
    return not is_complete or any(map(may_be_cron_snapshot, listing))
