"""An operator at the simulated site, who types into the real command line and sees only its screen."""

import asyncio
import io
import json
import re
import shlex
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass, replace

import yaml

from harness.next_steps import all_commands, assert_next_steps, choices_of, context_of
from orchestrator.app.session.last_command import record_ending
from orchestrator.app.session.session import refuse_wrong_name
from orchestrator.cli.choices import render
from orchestrator.cli.exit import fail
from orchestrator.cli.main import record_command
from orchestrator.errors import OrchestratorError
from tests.sim.clock import VirtualClock
from tests.sim.commands.shop import key_of

_CLI_MODULES = ("restore", "resume", "status", "undo")


@dataclass(frozen=True)
class Screen:
    code: int
    text: str

    @property
    def next_line(self):
        lines = re.findall(r"(?m)^next: +(.*)$", self.text)
        return lines[0] if lines else None

    @property
    def task_lines(self):
        """The commands between the error and `next:`."""
        return re.findall(r"(?m)^  ((?:orchestrator|kubectl|ssh) .*)$", self.text.partition("error: ")[2])


class _UseCaseReachedError(Exception):
    """Leaves a command at its use case, because Click cannot wait for the simulator's event loop."""


class Operator:
    def __init__(self, site):
        self.site = site
        self.pasted = []
        site.patch.chdir(site.directory)
        site.patch.setattr("orchestrator.app.session.last_command.SystemClock", VirtualClock)

    async def paste(self, line):
        """Return the screen, or None after a kubectl command."""
        await asyncio.sleep(10)
        self.pasted.append(line)
        program, *words = shlex.split(line)
        if program == "ssh":
            return self._kubectl(words)
        assert program != "kubectl", "the laptop's current context is another cluster"
        assert program == "orchestrator", line
        is_recorded = record_command(words)
        screen = await self._orchestrator(shlex.join(words))
        if is_recorded:
            record_ending()
        assert_next_steps(words, screen.code, screen.text)
        return screen

    async def _orchestrator(self, line):
        """Call the command twice: to get its request, and to let it print the outcome."""
        typed = choices_of(line)
        self.site.patch.setattr("orchestrator.cli.exit.typed_choices", lambda: typed)

        def leave(*arguments):
            raise _UseCaseReachedError(*arguments)

        def render_step(step):
            return render(step, typed, "prod-1.yml")

        try:
            self._invoke(line, leave)
        except _UseCaseReachedError as reached:
            outcome = await self._run(*reached.args, render_step)

        def finish(_use_case, _request, session):
            session.render = render_step
            if isinstance(outcome, OrchestratorError):
                fail(outcome, session.suggested_inventory)
            return outcome

        text = io.StringIO()
        code = 0
        with redirect_stdout(text), redirect_stderr(text):
            try:
                self._invoke(line, finish)
            except SystemExit as stop:
                code = stop.code
        return Screen(code, text.getvalue())

    def _invoke(self, line, run_command):
        for module in _CLI_MODULES:
            self.site.patch.setattr(f"orchestrator.cli.{module}.run_command", run_command)
        all_commands()[choices_of(line).command].invoke(context_of(line))

    async def _run(self, use_case, request, typed_session, render_step):
        async def with_typed_options(request, session):
            cluster = session.connected.leave_out(typed_session.without or ())
            cluster = replace(cluster, late=frozenset(typed_session.late or ()), inventory_path="prod-1.yml")
            refuse_wrong_name(cluster.inventory.cluster, typed_session.confirm)
            session.connected = replace(cluster, render=render_step)
            session.declared = cluster.inventory
            session.confirm = typed_session.confirm
            return await use_case(request, session)

        try:
            return await self.site._run(with_typed_options, request)
        except OrchestratorError as error:
            return error

    def _kubectl(self, words):
        """Understand only the two commands for a Job. ``words`` are those of ssh."""
        _terminal, destination, *remote_words = words
        assert destination.rpartition("@")[2] == self.site.world.inventory.masters[0].address
        command = shlex.split(" ".join(remote_words))
        if command[0] == "sudo":
            command = shlex.split(command[-1])
        assert command[:3] == ["kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf"]
        _, namespace, verb, job, *patch = command[3:]
        name = f"{namespace}/{job.removeprefix('job/')}"
        value = None
        if verb == "patch":
            content = self.site.store.live.read("Job", name)
            content["spec"] |= yaml.safe_load(patch[-1])["spec"]
            value = json.dumps(content).encode()
        self.site.store.write({key_of("Job", name): value})
