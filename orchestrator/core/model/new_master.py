"""What the plan of a `join` stores about the settings of an empty machine."""

from orchestrator.core.model.settings import Difference
from orchestrator.frozen import Frozen


class NewMasterSettings(Frozen):
    """How to derive an empty machine's settings from another master's. The plan omits the settings to hide secrets.

    Attributes:
        sponsor: The master whose settings the machine gets.
        renames: The machine's replacement for each name and address of the sponsor.
        etcd_flags: The flags that identify the new member and its cluster.
        configuration: kubeadm's JoinConfiguration as JSON, without kubelet's flags.
        accepted: The differences from the sponsor that the plan has warned of. Any other fails verification.
    """

    host: str
    sponsor: str
    renames: dict[str, str]
    etcd_flags: dict[str, str]
    configuration: str
    accepted: tuple[Difference, ...] = ()
