"""An operator who wants one object back, and knows about the data only what `check` says."""

import re

MAX_COMMANDS = 10
"""With `init` and each `check`, except those that only wait for a service to start."""


def chosen_command(result, wanted, cluster):
    """Return the command that changes something, if there is one."""
    command = _best_offer(result, wanted) or result["next"]
    if command.startswith(("orchestrator restore", "orchestrator join")):
        destroyed = "".join(f" --destroyed {host}" for host in re.findall(r"--without (\S+)", command))
        return f"{command} --confirm {cluster}{destroyed}"
    is_change = any(word in command for word in ("mv ", "install ", "start ", "stop ", "etcdctl"))
    return command if is_change or "Take a backup" in result["diagnosis"] else None


def _best_offer(result, wanted):
    sentences = result["diagnosis"].split(". ")
    for sign in (wanted, "a WAL with the writes"):
        for label, command in result["choices"].items():
            about = [sentence for sentence in sentences if f"to keep {sentence}".startswith(f"{label} ")]
            if any(sign in sentence for sentence in about):
                return command
    return None
