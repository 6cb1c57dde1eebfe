"""The names of phases and steps.

A step's name is `phase.verb`, or `phase.verb.part` if a host has several steps of that kind. Its id is the name and the
host, for example `stop.hold/master-2`, `stop.unit.docker/master-2` or `release.remove.3/master-2`. A host records each
step in a marker, a directory with the step's name, so the markers show which steps have started there.

On a distribution with an agent, a file named restore.db schedules a restore for the next start of etcd's pod.
"""

from enum import StrEnum


class PhaseName(StrEnum):
    """The phases that a plan can have, in their usual order."""

    CLAIM = "claim"  # lock the masters for this run
    SAFEGUARD = "safeguard"  # take a safety snapshot of the live cluster
    STAGE = "stage"  # copy the snapshot to the masters, and prepare it there
    RESOLVE = "resolve"  # make the peers' names resolve
    STOP = "stop"  # set the hold, which blocks restarts, and stop the API servers and controllers
    DOWN = "down"  # stop etcd
    KEEP = "keep"  # set the old data aside
    COMMIT = "commit"  # make the plan's main change; in a restore, make etcd's next start use the snapshot
    VOLUMES = "volumes"  # restore the persistent volumes
    START = "start"  # start etcd, and verify its data
    API = "api"  # start the API servers and controllers
    WORKERS = "workers"  # restart the workers
    RELEASE = "release"  # clean up, and remove the locks


class StepName(StrEnum):
    """Every step name that a plan can have, without the `.part` suffix."""

    CLAIM_TAKE = "claim.take"  # take the lock
    CLAIM_GIVE_BACK = "claim.give-back"  # remove the lock if not every host could be locked; never in a plan
    SAFEGUARD_TAKE = "safeguard.take"  # take the safety snapshot
    SAFEGUARD_COPY = "safeguard.copy"  # copy the safety snapshot to a second master
    STAGE_PUSH = "stage.push"  # send the snapshot, or the archive of `put-back`, to the host
    STAGE_COPY = "stage.copy"  # replaces stage.push on the host that already has the snapshot
    STAGE_TOOL = "stage.tool"  # copy etcdutl, or an etcd binary that the operator supplies
    STAGE_ETCD = "stage.etcd"  # provide an etcd binary for `join`
    STAGE_RESTORE = "stage.restore"  # restore the snapshot into a directory beside the live data
    STAGE_MANIFEST = "stage.manifest"  # send a manifest from the time of the snapshot; the part is a serial number
    STAGE_FILES = "stage.files"  # send a host's archived files, in a restore
    STAGE_UNPACK = "stage.unpack"  # unpack a host's archived files
    STAGE_IMAGES = "stage.images"  # pull the images that a new machine lacks
    STAGE_DIRECTORY = "stage.directory"  # create etcd's data directory on a new machine
    STAGE_CREDENTIALS = "stage.credentials"  # pack the shared keys and a token for an empty machine
    STAGE_INVITE = "stage.invite"  # make that token valid
    STAGE_CARRY = "stage.carry"  # send another master's settings to the empty machine
    STAGE_KUBEADM = "stage.kubeadm"  # install the keys, and run kubeadm's checks
    STAGE_CERTIFICATES = "stage.certificates"  # let kubeadm add new certificates to the staged files
    RESOLVE_HOSTS = "resolve.hosts"  # add the peers to the hosts file
    STOP_HOLD = "stop.hold"  # set the hold
    STOP_SEEDER = "stop.seeder"  # stop a service that updates the agent; the part is its unit
    STOP_PODS = "stop.pods"  # move the manifests of the API server and the controllers away
    STOP_UNIT = "stop.unit"  # stop a systemd unit; the part is the unit's name
    STOP_PROCESSES = "stop.processes"  # wait for the API server and the controllers to exit, or kill them
    DOWN_REPLACED = "down.replaced"  # record the pods that were created after the plan
    DOWN_LAST = "down.last"  # delay the leader, so that it stops last
    DOWN_PODS = "down.pods"  # move etcd's manifest away
    DOWN_PROCESSES = "down.processes"  # wait for etcd to exit, or kill it
    DOWN_UNIT = "down.unit"  # stop a systemd unit; the part is the unit's name
    DOWN_WORKLOADS = "down.workloads"  # stop the pods that must not run in the restored cluster
    KEEP_COPY = "keep.copy"  # set the old data aside, and leave a copy in its place
    KEEP_ASIDE = "keep.aside"  # set the old data aside
    COMMIT_DISARM = "commit.disarm"  # rename a restore.db that an earlier run has left
    COMMIT_MEND = "commit.mend"  # copy the snapshot again if the host's copy is damaged
    COMMIT_SCHEDULE = "commit.schedule"  # make the distribution's agent write restore.db
    COMMIT_MANIFESTS = "commit.manifests"  # replace manifests, in a restore and in its undo
    COMMIT_PLACE = "commit.place"  # rename the restored data into place
    COMMIT_MEMBERS = "commit.members"  # remove a member from the cluster, and add it as a new member
    COMMIT_JOIN = "commit.join"  # run a temporary etcd that joins and copies the cluster's data
    COMMIT_RETIRE = "commit.retire"  # remove a dead member; the part is a serial number
    COMMIT_NODES = "commit.nodes"  # delete the dead masters' Nodes
    COMMIT_INVITE = "commit.invite"  # renew stage.invite
    COMMIT_KUBEADM = "commit.kubeadm"  # run `kubeadm join`
    COMMIT_REINIT = "commit.reinit"  # tell the agent's etcd pod to delete its data and rejoin
    COMMIT_SET_TIMER = "commit.set-timer"  # install the timers of scheduled backups
    COMMIT_END_TIMER = "commit.end-timer"  # remove the timers of scheduled backups
    COMMIT_SWAP = "commit.swap"  # in a rollback, swap the current data for the old data
    COMMIT_UNPLACE = "commit.unplace"  # undo commit.place and keep.aside
    COMMIT_UNSCHEDULE = "commit.unschedule"  # undo commit.schedule
    COMMIT_PUTBACK = "commit.putback"  # undo keep.copy; unrelated to the `put-back` command
    COMMIT_FILES = "commit.files"  # install a host's archived files
    COMMIT_KUBECONFIGS = "commit.kubeconfigs"  # replace the lost masters in a surviving master's kubeconfigs
    COMMIT_ENABLE = "commit.enable"  # make a rebuilt host's units start at boot
    COMMIT_DISABLE = "commit.disable"  # undo commit.enable
    COMMIT_PODS = "commit.pods"  # move a rebuilt host's manifests back, before commit.old-files
    COMMIT_OLD_FILES = "commit.old-files"  # undo commit.files
    VOLUMES_HOOK = "volumes.hook"  # run the operator's command that restores the persistent volumes
    VOLUMES_PAUSE = "volumes.pause"  # wait until the operator has restored or reverted the persistent volumes
    VOLUMES_UNDO = "volumes.undo"  # run the operator's command that undoes volumes.hook
    START_LIFT = "start.lift"  # lift the hold
    START_ADMIT = "start.admit"  # move etcd's manifest back
    START_SERVICES = "start.services"  # start the systemd units that run etcd
    START_PROMOTE = "start.promote"  # promote a learner; runs on a healthy master, not on the master that joins
    START_REVOKE = "start.revoke"  # undo stage.invite
    START_LABEL = "start.label"  # label the Node of a new master
    START_DISMISS = "start.dismiss"  # remove the learner that commit.kubeadm has added
    START_VACATE = "start.vacate"  # rename the files that commit.kubeadm has written
    START_ANSWERS = "start.answers"  # wait until the member responds on its peer port
    START_DISARM = "start.disarm"  # rename a restore.db that is left after the restore
    API_LIFT = "api.lift"  # like start.lift, for a host that starts only in the api phase
    API_ADMIT = "api.admit"  # like start.admit, for such a host
    API_SERVICES = "api.services"  # like start.services, for such a host
    API_WORKLOADS = "api.workloads"  # on a master, stop the remaining newer pods
    API_KUBELET = "api.kubelet"  # start a kubelet that down.workloads has held
    API_PAUSE = "api.pause"  # on a master, stop kubelet so that the newer DNS pods keep serving
    API_DNS = "api.dns"  # stop those pods, and start kubelet
    API_RELIST = "api.relist"  # restart a worker's kubelet, because a Service or a pod waits for it
    API_PROXY = "api.proxy"  # restart kube-proxy
    API_NODE = "api.node"  # start the kubelet of a rebuilt host whose control plane runs as units
    API_PROVEN = "api.proven"  # record that every member was verified to have the snapshot's data
    API_CLEAR_ALARMS = "api.clear-alarms"  # clear the etcd alarms that came with the snapshot
    API_START = "api.start"  # start the API server
    API_WAIT = "api.wait"  # give the API server a head start on the controllers
    API_CONTROLLERS = "api.controllers"  # start the controller-manager and the scheduler
    API_LEASES = "api.leases"  # release the leader Leases of the stopped controllers
    API_FORGET = "api.forget"  # delete the lost masters' Nodes
    API_REGISTER = "api.register"  # wait for the Node of a rebuilt master, and label it
    API_ADDRESSES = "api.addresses"  # replace the lost masters in kubeadm's ConfigMaps
    API_WEBHOOKS = "api.webhooks"  # let a new master's network pods bypass the webhooks that it cannot call yet
    WORKERS_PODS = "workers.pods"  # on a master, restart the containers that predate the restore
    WORKERS_RESTART = "workers.restart"  # restart or reboot a worker
    RELEASE_START = "release.start"  # only in plans of earlier releases, instead of api.controllers
    RELEASE_HOLD = "release.hold"  # remove the hold's drop-ins
    RELEASE_SEEDER = "release.seeder"  # start a seeder again
    RELEASE_HOSTS = "release.hosts"  # remove the run's lines from the hosts file
    RELEASE_UNSTAGE = "release.unstage"  # delete the files of the stage phase
    RELEASE_WEBHOOKS = "release.webhooks"  # revert the webhook changes of an interrupted step
    RELEASE_UNJOIN = "release.unjoin"  # delete the temporary files of an unfinished `join`
    RELEASE_CREDENTIALS = "release.credentials"  # delete the files of stage.credentials
    RELEASE_UNINSTALL = "release.uninstall"  # delete the keys that stage.kubeadm has installed
    RELEASE_REMOVE = "release.remove"  # delete one path that a run has left; the part is a serial number
    RELEASE_UNKEEP = "release.unkeep"  # delete the old data that the keep phase set aside
    RELEASE_OLD_FILES = "release.old-files"  # delete the files that commit.files set aside
    RELEASE_CLAIM = "release.claim"  # remove the lock
    RELEASE_HOST = "release.host"  # remove the lock, in a run that undoes or cleans up after another run

    @property
    def starts_outage(self) -> bool:
        """Whether the step stops services. A hold alone does not stop any."""
        return step_phase(self) in (PhaseName.STOP, PhaseName.DOWN) and self is not StepName.STOP_HOLD

    @property
    def stops_pods(self) -> bool:
        """Whether the step may stop pods. Its output then lists those that did not stop properly."""
        during_outage = (StepName.DOWN_WORKLOADS, StepName.API_WORKLOADS, StepName.API_KUBELET)
        return self in (*during_outage, StepName.API_DNS, StepName.API_RELIST) or step_phase(self) is PhaseName.WORKERS

    @property
    def is_optional(self) -> bool:
        """Whether the host's next steps must run even if this step fails, because those steps start services."""
        return self in (StepName.API_CLEAR_ALARMS, StepName.API_PAUSE, StepName.API_WAIT)


RELIST_STEPS = (StepName.API_RELIST, StepName.API_PROXY, StepName.API_DNS)
"""The steps that `engine.relists` runs."""


def step_name_with_part(name: StepName, part: str) -> str:
    """Return the name `phase.verb.part`, for one of several steps of the same kind on one host."""
    return f"{name}.{part}"


def step_name(text: str) -> StepName | None:
    """Return the StepName for the name of a step or a marker, ignoring any `.part`, or None if the name is unknown."""
    phase, _, rest = text.partition(".")
    name = f"{phase}.{rest.partition('.')[0]}"
    if name in tuple(StepName):
        return StepName(name)
    # The first release named the step `stop.UNIT` instead of `stop.unit.UNIT`.
    return StepName.STOP_UNIT if phase == PhaseName.STOP and rest else None


def step_phase(text: str) -> PhaseName | None:
    """Return the phase for the name of a step or a marker, even if its verb is unknown."""
    phase = text.partition(".")[0]
    return PhaseName(phase) if phase in tuple(PhaseName) else None
