"""Tell a visitor who has restored the cluster whether the data is back."""

from collections.abc import Mapping

from orchestrator.core.text import join_names

ConfigMaps = Mapping[str, bytes]


def describe_outcome(served: Mapping[str, ConfigMaps | None], backed_up: ConfigMaps, latest: ConfigMaps) -> str:
    """Compare what each master serves with the backup, and with the latest data before the disaster.

    ``served`` has None for a master whose etcd is down or has no quorum.
    """
    copies = [copy for copy in served.values() if copy is not None]
    if not copies:
        return "No: etcd serves on no master. Next time, follow the line `next:` that `orchestrator check` prints."

    recovered = _count_on_all(copies, latest)
    if recovered == len(latest):
        answer = f"Yes: all {recovered} ConfigMaps are as before the disaster."
    elif _count_on_all(copies, backed_up) == len(backed_up):
        answer = (
            f"Partly: the backup is restored, but the later writes to {len(latest) - recovered} ConfigMaps are "
            "missing. A restore with `--at end` brings them back too."
        )
    elif recovered:
        answer = f"Partly: {recovered} of {len(latest)} ConfigMaps are as before the disaster."
    else:
        answer = "No: etcd serves, but without the ConfigMaps from before the disaster."

    down = [master for master, copy in served.items() if copy is None]
    if down:
        answer += f" etcd does not serve on {join_names(down)}."
    return answer


def _count_on_all(copies: list[ConfigMaps], expected: ConfigMaps) -> int:
    """Count the ConfigMaps that have the expected value in every copy."""
    common = set(expected.items())
    for copy in copies:
        common &= set(copy.items())
    return len(common)
