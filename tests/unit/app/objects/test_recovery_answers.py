"""A failed question about an owner or a dependency is not taken for an answer."""

import pytest

from orchestrator.app.objects.live_api import require_conclusive_response
from orchestrator.core.hosts.api_calls import ApiResponse
from orchestrator.errors import RefusedError


@pytest.mark.parametrize("status", [0, 401, 429, 500, 503])
def test_no_answer_blocks(status):
    with pytest.raises(RefusedError, match="cannot ask for priorityclasses high"):
        require_conclusive_response("priorityclasses high", ApiResponse(status))
