"""The check `sudo-log`: every transfer passes through sudo, which may keep a copy."""

from collections.abc import Iterator, Sequence

from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, unchecked, warn


def check_sudo_log(host: str, streams: Sequence[str] | None) -> Iterator[Finding]:
    if streams is None:
        yield unchecked(
            Check.SUDO_LOG,
            host,
            "whether sudo logs transferred Secrets: `sudo -l` failed or was too slow",
            "look for log_input and log_output in sudoers",
        )
    elif streams:
        yield warn(
            Check.SUDO_LOG,
            host,
            f"sudo logs its {' and '.join(streams)} here: transferred snapshots, Secrets and keys stay in sudo's log",
            f"{_end_logging(streams)}, or delete that log later (by default in /var/log/sudo-io)",
        )


def describe_withheld_keys(streams: Sequence[str], *, can_override: bool) -> str:
    reason = f"sudo would log the encryption keys: {_end_logging(streams)}"
    return f"{reason}, or accept that with --override sudo-log" if can_override else reason


def _end_logging(streams: Sequence[str]) -> str:
    """Suggest a tag, because a tag overrides every `Defaults` line."""
    tags = " ".join(f"NOLOG_{stream.upper()}:" for stream in streams)
    return f"put `{tags}` before the command in this user's sudoers rule"
