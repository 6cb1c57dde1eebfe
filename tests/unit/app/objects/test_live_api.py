"""A failed query for an owner or a dependency does not count as "not found"."""

import pytest

from orchestrator.app.objects.live_api import require_conclusive_response
from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.errors import RefusedError


@pytest.mark.parametrize("status", [0, 401, 429, 500, 503])
def test_inconclusive_response_blocks(status):
    with pytest.raises(RefusedError, match="cannot ask for priorityclasses high"):
        require_conclusive_response("priorityclasses high", ApiResponse(status))
