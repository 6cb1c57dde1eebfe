"""Plan what `recover` will do, by comparing a snapshot's objects with the live ones.

The plan has one item for each object, which holds the object and the action to take. Planning changes nothing in the
cluster.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from orchestrator.app.objects.live_api import LiveApi, require_conclusive_response
from orchestrator.app.objects.recovery_dry_run import DryRun
from orchestrator.app.objects.recovery_reverts import plan_edited
from orchestrator.app.objects.recovery_source import RecoveryRequest, RecoverySource, Selection
from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.core.objects.blockers import check_not_being_deleted, check_same_cluster
from orchestrator.core.objects.compare import decide_action
from orchestrator.core.objects.deletions import block_doomed
from orchestrator.core.objects.dependencies import (
    CLUSTER_ROLE_BINDINGS,
    cluster_wide_dependencies,
    token_service_account,
)
from orchestrator.core.objects.derived import SOURCE_VERSIONS, is_derived_from, presumed_source
from orchestrator.core.objects.displaced_pvcs import displaced_volumes, plan_displaced_pvc
from orchestrator.core.objects.owners import (
    distinct_owners,
    live_uid,
    managed_fields_to_restore,
    order_dependents_first,
    with_owner_references,
)
from orchestrator.core.objects.recovery import (
    CRDS,
    NAMESPACES,
    VOLUMES,
    WRITE_ACTIONS,
    ObjectsByKey,
    RecoveryAction,
    RecoveryItem,
    RecoveryPlan,
    prerequisite_keys,
    sort_for_writing,
)
from orchestrator.core.objects.requests import get_object_request
from orchestrator.core.objects.resource_names import kubectl_name
from orchestrator.core.objects.revert import (
    ONLY_BY_NAME,
    EditedObject,
    ObjectToRevert,
    guard_doubtful_write,
    guard_unnamed_write,
    guard_whole_write,
)
from orchestrator.core.objects.sanitize import changed_fields
from orchestrator.core.objects.served_versions import has_inline_status
from orchestrator.core.objects.service_addresses import (
    SERVICES,
    services_by_address,
    with_old_addresses,
)
from orchestrator.core.objects.skip_rules import is_generated, objects_to_skip
from orchestrator.core.objects.volumes import (
    plan_rebinding,
    plan_volume_binding,
    pvc_of,
    requested_volume,
    stored_binding,
    unbound_volume,
    with_live_pvc,
)
from orchestrator.core.text import pluralize
from orchestrator.kubernetes.registry import ObjectKey

_NOT_FOUND = ApiResponse(404)
_KUBE_SYSTEM = ObjectKey(NAMESPACES, "", "kube-system")
_NAMED_OBJECT_REMARKS = {
    RecoveryAction.FINISHED: "it had finished, and may run again",
    RecoveryAction.RECREATED_BY_CONTROLLER: "a controller manages it, and may replace it",
}
"""Remarks on objects that would normally be skipped, but are recovered because the operator named them."""


async def plan_recovery(live: LiveApi, source: RecoverySource, request: RecoveryRequest) -> RecoveryPlan:
    """Decide what to do with each object, and test each write with a server-side dry run.

    Raises UsageError if the snapshot has no such object. Raises RefusedError if the snapshot is from another cluster or
    was taken while the objects were being deleted.
    """
    selection = await source.select(request)
    kube_system = (await source.read_supporting([_KUBE_SYSTEM])).get(_KUBE_SYSTEM, {"metadata": {}})
    (response,) = await live.send_batched([get_object_request(_KUBE_SYSTEM, "v1")])
    cluster_check = check_same_cluster(kube_system["metadata"].get("uid", ""), response, request.overrides)
    live.reporter.note(f"querying the API server for {pluralize(len(selection.values), 'object')}")
    recovery = await _RecoveryPlanner(live, source, request).plan(selection)
    return replace(recovery, cluster_check=cluster_check, is_undo=request.undo is not None)


@dataclass(slots=True)
class _RecoveryPlanner:
    """The state of a recovery while it is being planned.

    Attributes:
        stored: The snapshot's objects, converted to API versions that the live cluster supports.
        responses: The API server's response to a GET of each object.
        absent_namespaces: The namespaces that do not exist in the live cluster yet.
        edited: The objects that an undo reverts field by field.
        live_owners: See ``LiveApi.owner_uids``.
    """

    live: LiveApi
    source: RecoverySource
    request: RecoveryRequest
    stored: dict[ObjectKey, Mapping[str, Any]] = field(default_factory=dict)
    responses: dict[ObjectKey, ApiResponse] = field(default_factory=dict)
    absent_namespaces: set[str] = field(default_factory=set)
    edited: dict[ObjectKey, EditedObject] = field(default_factory=dict)
    live_owners: Mapping[tuple[str, str], str] = field(default_factory=dict)

    @property
    def _targets(self) -> Mapping[ObjectKey, ObjectToRevert]:
        return self.request.undo or {}

    async def plan(self, selection: Selection) -> RecoveryPlan:
        """Plan the recovery of the selected objects, and of the namespaces and CRDs that those objects need."""
        parent_objects = await self.source.read_supporting(prerequisite_keys(selection.values))
        check_not_being_deleted(parent_objects, self.request.overrides)
        self.live_owners = await self.live.owner_uids(distinct_owners({**parent_objects, **selection.values}))
        skip_reasons = await self._skip_reasons(selection.values)
        skips = {key: action for key, action in skip_reasons.items() if key not in selection.named}
        direct = [key for key, target in self._targets.items() if target.is_direct]
        unnamed = {key: skips.pop(key) for key in direct if skips.get(key) in ONLY_BY_NAME}
        chosen = {key: value for key, value in selection.values.items() if key not in skips}
        needed, requested = self._parents(chosen, parent_objects)
        items = await self._plan_parents(
            {key: parent_objects[key] for key in parent_objects if key in needed}, requested
        )
        chosen = {key: value for key, value in chosen.items() if key not in needed}
        items = await self._with_prerequisites([*items, *await self._compare(chosen, parent_objects)])
        items = [guard_unnamed_write(item, unnamed.get(item.key)) for item in await self._with_displaced_pvcs(items)]
        items = [block_doomed(item, self.responses) for item in items]
        created = {item.key: self.stored[item.key] for item in items if item.action is RecoveryAction.CREATE}
        check_not_being_deleted(created, self.request.overrides)
        items = [_with_named_remark(item, skip_reasons) if item.key in created else item for item in items]
        items = await self._with_addresses(await self._with_volumes(self._with_owners(items)))
        items, refused = await self._dry_run([*await self._with_live_pvcs(items), *await self._rebindings(items)])
        unreadable = await self._plan_unreadable(selection)
        ordered = sort_for_writing(
            (
                *map(self._with_changed_fields, items),
                *unreadable,
                *map(RecoveryItem, skips, skips.values(), strict=True),
            )
        )
        written_keys = (item.key for item in ordered if item.action in (RecoveryAction.CREATE, RecoveryAction.REPLACE))
        unknown = {key: self.source.unknown_fields[key] for key in written_keys if self.source.unknown_fields.get(key)}
        missing = await self._missing_dependencies(chosen, {item.key for item in items})
        return RecoveryPlan(
            ordered,
            refused,
            unknown,
            missing,
            unselected_resources=self._omitted_custom_resources(chosen),
            stored=self.stored,
            responses=self.responses,
        )

    async def _skip_reasons(self, values: ObjectsByKey) -> dict[ObjectKey, RecoveryAction]:
        """Return the objects to skip. An undo does not skip objects that the cluster should have recreated by now."""
        skips = objects_to_skip(values, self.live_owners)
        if self.request.undo is None:
            return skips
        in_live_namespaces = [key for key in skips if ObjectKey(NAMESPACES, "", key.namespace) not in values]
        generated = {key: values[key] for key in in_live_namespaces if is_generated(key, values[key])}
        await self._fetch_live(generated)
        still_gone = {key for key in generated if not self.responses[key].is_success}
        return {key: action for key, action in skips.items() if key not in still_gone}

    async def _plan_unreadable(self, selection: Selection) -> list[RecoveryItem]:
        """In an undo, skip each deleted object that is derived from a live or recovered object."""
        deleted = {key for key, target in self._targets.items() if target.was_deleted}
        presumed = {item.key: presumed_source(item.key) for item in selection.unreadable if item.key in deleted}
        sources = {key: source for key, source in presumed.items() if source}
        requests = {source: get_object_request(source, SOURCE_VERSIONS[source.resource]) for source in sources.values()}
        responses = zip(requests, await self.live.send_batched(list(requests.values())), strict=True)
        values = {**{key: response.body for key, response in responses if live_uid(response)}, **selection.values}
        derived = {key for key, source in sources.items() if is_derived_from(key, values.get(source))}
        return [
            RecoveryItem(item.key, RecoveryAction.RECREATED_BY_CONTROLLER) if item.key in derived else item
            for item in selection.unreadable
        ]

    def _parents(self, chosen: ObjectsByKey, parent_objects: ObjectsByKey) -> tuple[set[ObjectKey], set[ObjectKey]]:
        """Return the namespaces and CRDs to plan first, and those of them that are requested and not just needed."""
        request = self.request
        if request.undo is None:
            selects_everything = not (request.resources or request.labels)
            requested = {ObjectKey(NAMESPACES, "", name) for name in request.namespaces if selects_everything}
            return {*prerequisite_keys(chosen), *requested} - chosen.keys(), requested
        # If the action only changed an object and it was deleted later, that is a conflict: skip its namespace.
        deleted = {key for key in chosen if request.undo[key].was_deleted}
        if request.replaces:
            deleted = set(chosen)
        requested = deleted & parent_objects.keys()
        return {*prerequisite_keys(deleted)} - chosen.keys() | requested, requested

    async def _plan_parents(self, needed: ObjectsByKey, requested: Collection[ObjectKey]) -> list[RecoveryItem]:
        """Return the items for namespaces and custom resource definitions that are missing or were requested."""
        items = await self._compare(needed, {})
        absent = {item.key for item in items if item.action is RecoveryAction.CREATE}
        self.absent_namespaces = {key.name for key in absent if key.resource == NAMESPACES}
        leaving = {item.key for item in items if item.is_terminating}
        return [item for item in items if item.key in {*absent, *leaving, *requested}]

    async def _with_prerequisites(self, items: list[RecoveryItem]) -> list[RecoveryItem]:
        """Mark the items that depend on an object that neither exists nor will be recovered.

        These are token Secrets whose service account is gone, and existing PersistentVolumeClaims whose volume is gone.
        """
        planned = {item.key for item in items}
        needed: dict[ObjectKey, ObjectKey] = {}
        for item in items:
            if name := unbound_volume(item, self.responses[item.key]):
                needed[item.key] = ObjectKey(VOLUMES, "", name)
            elif item.action is RecoveryAction.CREATE and (account := token_service_account(item.key, item.value)):
                needed[item.key] = account
        needed = {key: dependency for key, dependency in needed.items() if dependency not in planned}
        live = await self.live.get_core_objects(needed.values())
        responses = {key: live[dependency] for key, dependency in needed.items()}
        for key, response in responses.items():
            require_conclusive_response(kubectl_name(needed[key]), response)
        gone = {key: needed[key] for key, response in responses.items() if response.status == _NOT_FOUND.status}
        return [_mark_missing_dependency(item, gone[item.key]) if item.key in gone else item for item in items]

    async def _fetch_live(self, values: ObjectsByKey) -> None:
        """Fetch the live counterpart of each object, and record both versions in ``stored`` and ``responses``."""
        self.stored |= await self.live.to_served_versions(values)
        keys = [key for key in values if key.namespace not in self.absent_namespaces]
        responses = await self.live.send_batched(
            [get_object_request(key, self.stored[key]["apiVersion"]) for key in keys], "compared"
        )
        self.responses |= dict.fromkeys(values, _NOT_FOUND) | dict(zip(keys, responses, strict=True))

    async def _compare(self, values: ObjectsByKey, parent_objects: ObjectsByKey) -> list[RecoveryItem]:
        """Compare each object with its live counterpart, and return an item with the action to take."""
        await self._fetch_live(values)
        self._record_edited(values)
        whole = {key: self.stored[key] for key in values if key not in self.edited}
        unchanged = await self.live.unchanged_by(whole, self.responses)
        missing = {key: value for key, value in whole.items() if self.responses[key].status == _NOT_FOUND.status}
        whole |= self.source.restore_schedulers(missing)
        items = []
        for key in values:
            if key in self.edited:
                item = await plan_edited(self.live, self.edited[key], overwrites=self.request.replaces)
            elif key in unchanged:
                item = RecoveryItem(key, RecoveryAction.SAME)
            else:
                item = self._plan_whole(key, whole[key], parent_objects.get(ObjectKey(CRDS, "", key.resource)))
            if key in self._targets:
                item = guard_doubtful_write(item, self._targets[key])
            uid = self.stored[key]["metadata"].get("uid", "")
            items.append(replace(item, snapshot_uid=uid, was_encrypted=key in self.source.encrypted))
        return items

    def _record_edited(self, keys: Collection[ObjectKey]) -> None:
        owner_uids = set(self.live_owners.values())
        for key, target in self._targets.items():
            if key in keys and target.steps and live_uid(self.responses[key]):
                self.edited[key] = EditedObject(key, target, self.responses[key].body, owner_uids)

    def _plan_whole(
        self, key: ObjectKey, value: Mapping[str, Any], definition: Mapping[str, Any] | None
    ) -> RecoveryItem:
        live = self.responses[key]
        target = self._targets.get(key)
        with_status = definition is not None and has_inline_status(definition, value["apiVersion"])
        # An undo never replaces a namespace or a CRD that its objects only need.
        replaces = self.request.replaces if self.request.undo is None else target is not None
        item = decide_action(key, value, live, replace_existing=replaces, with_status=with_status)
        if target:
            item = guard_whole_write(item, target, live, overwrites=self.request.replaces)
        return replace(item, managed_fields=managed_fields_to_restore(value) if item.action in WRITE_ACTIONS else ())

    async def _with_displaced_pvcs(self, items: list[RecoveryItem]) -> list[RecoveryItem]:
        volumes = {}
        for item in items:
            names = displaced_volumes(item.key, self.stored[item.key], self.responses[item.key])
            if names and item.key not in self.edited:
                volumes[item.key] = [ObjectKey(VOLUMES, "", name) for name in names]
        live = await self.live.get_core_objects(key for keys in volumes.values() for key in keys)
        stored = await self.source.read_supporting(live)
        empty = self.request.empty_volumes
        displaced = {
            pvc: plan_displaced_pvc(pvc, {key.name: live[key] for key in keys}, stored.get(keys[0]), allow_empty=empty)
            for pvc, keys in volumes.items()
        }
        return [displaced.get(item.key, item) for item in items]

    async def _with_live_pvcs(self, items: list[RecoveryItem]) -> list[RecoveryItem]:
        pvcs = [pvc_of(item) for item in items]
        live = await self.live.get_core_objects(filter(None, pvcs))
        pairs = zip(items, pvcs, strict=True)
        return [with_live_pvc(item, live[pvc]) if pvc else item for item, pvc in pairs]

    async def _rebindings(self, items: Sequence[RecoveryItem]) -> list[RecoveryItem]:
        """Return repairs for broken bindings, unless the plan already writes their PV."""
        left_alone = (RecoveryAction.SAME, RecoveryAction.DIFFERS)
        volumes = [item for item in items if item.key.resource == VOLUMES]
        excluded = {item.key for item in volumes if item.action not in left_alone}
        bindings = set()
        for item in items:
            if item.key in excluded or item.action is RecoveryAction.CONFLICT:
                continue
            binding = stored_binding(item.key, self.stored[item.key], self.responses[item.key])
            if binding and binding[0] not in excluded:
                bindings.add(binding)
        live = await self.live.get_core_objects(key for pair in bindings for key in pair)
        repairs = (plan_rebinding(volume, live[volume], pvc, live[pvc]) for volume, pvc in bindings)
        return [repair for repair in repairs if repair]

    def _with_owners(self, items: list[RecoveryItem]) -> list[RecoveryItem]:
        """Return the items with owner references that fit the live cluster, and with dependents before owners."""
        uids_to_create = {item.snapshot_uid for item in items if item.action is RecoveryAction.CREATE}
        return order_dependents_first(
            item
            if item.key in self.edited
            else with_owner_references(
                item, self.stored[item.key], self.responses[item.key], self.live_owners, uids_to_create
            )
            for item in items
        )

    async def _with_volumes(self, items: list[RecoveryItem]) -> list[RecoveryItem]:
        """Add the changes to PersistentVolumes that are needed to bind each recreated PVC to its old data."""
        keys = {name: ObjectKey(VOLUMES, "", name) for name in map(requested_volume, items) if name}
        live = await self.live.get_core_objects(keys.values())
        stored = await self.source.read_supporting(keys.values())
        self.stored |= stored
        planned: list[RecoveryItem] = []
        for item in items:
            if name := requested_volume(item):
                key = keys[name]
                planned += plan_volume_binding(item, live[key], stored.get(key), allow_empty=self.request.empty_volumes)
            else:
                planned.append(item)
        return planned

    async def _with_addresses(self, items: list[RecoveryItem]) -> list[RecoveryItem]:
        """Give each recreated Service its old IP addresses and node ports, unless another Service has taken them."""
        is_needed = any(item.key.resource == SERVICES and item.action is RecoveryAction.CREATE for item in items)
        address_holders = services_by_address(await self.live.list_all("/api/v1/services") or ()) if is_needed else {}
        services = {item.key for item in items if item.key.resource == SERVICES} - self.edited.keys()
        return [
            with_old_addresses(item, self.stored[item.key], address_holders) if item.key in services else item
            for item in items
        ]

    async def _dry_run(self, items: Sequence[RecoveryItem]) -> tuple[list[RecoveryItem], dict[ObjectKey, str]]:
        """Return the amended items, and the API server's reason for each write that it rejects."""
        dry_run = DryRun(self.live, self.request, self.responses, self.edited, self.absent_namespaces)
        return await dry_run.amend(items), dry_run.rejections

    def _with_changed_fields(self, item: RecoveryItem) -> RecoveryItem:
        if item.action is not RecoveryAction.CREATE:
            return item
        return replace(item, changed_fields=changed_fields(self.stored[item.key], item.value))

    async def _missing_dependencies(
        self, chosen: ObjectsByKey, planned: Collection[ObjectKey]
    ) -> dict[ObjectKey, ObjectKey]:
        """Return the cluster-wide objects that the chosen objects need, but that exist only in the snapshot.

        Each missing object is mapped to one of the chosen objects that need it.
        """
        needed = cluster_wide_dependencies(chosen, await self.source.read_all_supporting(CLUSTER_ROLE_BINDINGS))
        stored = await self.source.read_supporting(key for key in needed if key not in planned)
        await self._fetch_live(stored)
        for key in stored:
            require_conclusive_response(kubectl_name(key), self.responses[key])
        return {key: needed[key] for key in stored if self.responses[key].status == _NOT_FOUND.status}

    def _omitted_custom_resources(self, chosen: ObjectsByKey) -> tuple[str, ...]:
        """Return the custom resources for which only the CRD is chosen, although the snapshot also has objects."""
        whole = chosen.keys() - self.edited.keys()
        defined = {key.name for key in whole if key.resource == CRDS}
        defined -= {key.resource for key in chosen}
        return tuple(sorted(defined & {resource for resource, _ in self.source.store.counts}))


def _with_named_remark(item: RecoveryItem, skip_reasons: Mapping[ObjectKey, RecoveryAction]) -> RecoveryItem:
    """Add a remark to an item that would have been skipped if the operator had not named it."""
    remark = _NAMED_OBJECT_REMARKS.get(skip_reasons[item.key]) if item.key in skip_reasons else None
    return item.with_remark(remark) if remark else item


def _mark_missing_dependency(item: RecoveryItem, dependency: ObjectKey) -> RecoveryItem:
    if dependency.resource == VOLUMES:
        reason = f"its PV {dependency.name} was deleted; for an empty PV, delete the PVC and add --empty-volumes"
        return replace(item.with_remark(reason), is_waiting=True)
    return RecoveryItem(
        item.key,
        RecoveryAction.CONFLICT,
        f"its ServiceAccount was deleted: recover serviceaccounts/{dependency.name} with it",
    )
