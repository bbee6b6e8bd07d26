from collections.abc import AsyncIterator

import pytest

from tests.fakes.apiserver import Api, api_server
from tests.fakes.world import FakeWorld


@pytest.fixture
async def api(world: FakeWorld) -> AsyncIterator[Api]:
    async with api_server(world) as api:
        yield api
