"""A failed query for an owner or a dependency does not count as "not found"."""

from unittest.mock import AsyncMock, Mock

import pytest

from orchestrator.app.objects.live_api import LiveApi, require_conclusive_response
from orchestrator.core.hosts.api_calls import ApiRequest, ApiResponse
from orchestrator.errors import RefusedError


@pytest.mark.parametrize("status", [0, 401, 429, 500, 503])
def test_inconclusive_response_blocks(status):
    with pytest.raises(RefusedError, match="cannot query priorityclasses high"):
        require_conclusive_response("priorityclasses high", ApiResponse(status))


async def test_throttled_request_is_repeated_in_place_after_the_pause():
    api, clock = AsyncMock(), AsyncMock()
    api.send_requests.side_effect = [(ApiResponse(429, retry_after_s=7), ApiResponse(200)), (ApiResponse(201),)]
    requests = [ApiRequest("POST", "/a"), ApiRequest("GET", "/b")]
    assert await LiveApi(api, clock, Mock()).send_batched(requests) == [ApiResponse(201), ApiResponse(200)]
    clock.sleep.assert_awaited_once_with(7)
    api.send_requests.assert_awaited_with(requests[:1])
