"""Which of a master's kubeconfigs `recover` uses."""

from unittest.mock import AsyncMock, Mock

import pytest

from orchestrator.app.objects import api_servers
from orchestrator.core.hosts.api_calls import ApiResponse, ResponseBatch
from tests.support import builders

ADMIN, SUPER_ADMIN, ROOT = "/etc/kubernetes/admin.conf", "/etc/kubernetes/super-admin.conf", "/root/.kube/config"
ALLOWED, DENIED = (
    ResponseBatch((ApiResponse(200), ApiResponse(201, {"status": {"allowed": allowed}}))) for allowed in (True, False)
)
FORBIDDEN = ResponseBatch((ApiResponse(403), ApiResponse(403)))


@pytest.mark.parametrize(
    ("answers", "used"),
    [
        ({ADMIN: ALLOWED, SUPER_ADMIN: ALLOWED}, ADMIN),
        ({ADMIN: DENIED, SUPER_ADMIN: ALLOWED}, SUPER_ADMIN),
        ({ADMIN: FORBIDDEN, ROOT: ALLOWED}, ROOT),
        ({ADMIN: DENIED, ROOT: DENIED}, ADMIN),
    ],
)
async def test_first_login_with_full_access_is_used(monkeypatch, answers, used):
    async def send_batch(client, _):
        return answers.get(client.access.kubeconfig, ResponseBatch(fault="no such file"))

    monkeypatch.setattr(api_servers.HostApiClient, "send_batch", send_batch)
    monkeypatch.setattr(api_servers.refusals, "refuse_locked", Mock())
    observation = Mock(reasons={}, facts_by_host=builders.masters())
    cluster = Mock(remotes=observation.facts_by_host, observe=AsyncMock(return_value=observation))
    session = Mock(inventory=builders.inventory(), cluster=AsyncMock(return_value=cluster))
    assert (await api_servers.find_ready_api_server(session)).access.kubeconfig == used
    assert session.warn.called == (used != ADMIN)
