"""Save a plan to a file, and read it back."""

from pathlib import Path

from orchestrator.adapters.config.text_file import as_plain_utf8
from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.stores.spool import create_private_file
from orchestrator.adapters.user_file import read_file
from orchestrator.core.model.plan import Plan, parse_plan, read_back_fault
from orchestrator.core.runs.choices import restore_choices
from orchestrator.core.text import printable
from orchestrator.errors import NotConfirmedError, UsageError, suggest_command, suggest_external
from orchestrator.formats import FormatError, NewerFormatError

MAX_SAVED_PLAN_BYTES = 256 << 20
"""The plan of 5,000 workers with 110 pods each takes about 70 MB, and twice as much if PowerShell makes it UTF-16."""


def stale_plan_error(plan: Plan, reason: str) -> NotConfirmedError:
    new_plan = suggest_command("plan", **restore_choices(plan))
    return NotConfirmedError(f"the saved plan is stale, make a new one: {reason}", new_plan)


def write_plan(plan: Plan, path: Path) -> None:
    """Save a plan to a file that only its owner can read. Raises UsageError."""
    if fault := read_back_fault(plan, MAX_SAVED_PLAN_BYTES):
        raise UsageError(f"the plan was not saved, because `apply` could not read it: it would be {printable(fault)}")
    save_output(path, plan.saved_text.decode() + "\n", "plan")


def save_output(path: Path, text: str, description: str) -> None:
    try:
        with create_private_file(path, in_place=True) as file:
            file.write(text.encode())
    except OSError as error:
        raise UsageError(f"cannot write the {description} to {path}: {error.strerror}") from error


def read_plan(path: Path) -> Plan:
    """Read a saved plan. Raises UsageError."""
    try:
        return parse_plan(as_plain_utf8(read_file(path, MAX_SAVED_PLAN_BYTES), "strict"))
    except OSError as error:
        raise UsageError(f"cannot read the plan {path}: {error.strerror}", suggest_listing(path)) from error
    except UnicodeDecodeError as error:
        text = f"{path} is not a plan that can be read: it is not text in UTF-8 or UTF-16; make a new one"
        raise UsageError(text, suggest_external("orchestrator", "plan", "--help")) from error
    except NewerFormatError as error:
        raise UsageError(f"the plan {path} is {error}") from error
    except FormatError as error:
        text = f"{path} is not a plan that can be read: it is {printable(str(error))}; make a new one"
        raise UsageError(text, suggest_external("orchestrator", "plan", "--help")) from error
