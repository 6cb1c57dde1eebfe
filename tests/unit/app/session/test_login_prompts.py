"""Which typed answers serve more than one login."""

from unittest import mock

import pytest

from orchestrator.app.session.passwords import SSH_PASSWORD_FILE_ENV_VAR, LoginPrompts


@pytest.mark.parametrize(
    ("typed", "prompts"),
    [
        ("correct horse", 1),
        ("s3cret", 1),
        ("492817", 2),
        ("pin,492817", 2),
        ("492817pin", 2),
        ("ccccccbcgujhingjrdejhgfnuetrgigvejhhgbkugded", 2),
    ],
)
async def test_what_may_be_a_code_is_reused_only_once_it_was_repeated(
    monkeypatch: pytest.MonkeyPatch, typed: str, prompts: int
) -> None:
    keyboard = mock.AsyncMock(side_effect=[typed, ""])
    monkeypatch.setattr("orchestrator.app.session.passwords.ask_secret", keyboard)
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.delenv(SSH_PASSWORD_FILE_ENV_VAR, raising=False)
    endpoint = mock.MagicMock(is_in_cluster=True)
    endpoint.settings.batch_mode = False
    operator = LoginPrompts(mock.MagicMock())
    for _ in range(4):
        assert await operator.password(endpoint, is_second_factor=False) == typed
    assert keyboard.call_count == prompts
