"""A kopf operator: the status of a Greeting greets the name in its spec."""

import os

import kopf


@kopf.on.startup()
def configure(settings: kopf.OperatorSettings, **_: object) -> None:
    """Shorten kopf's limits. A dead API server closes no connection, so only a timeout ends a request or a watch."""
    settings.peering.lifetime = 6
    settings.networking.request_timeout = 2
    settings.networking.error_backoffs = [0.5] * 60
    settings.watching.server_timeout = 3
    settings.watching.client_timeout = 5


@kopf.on.login()
def login(settings: kopf.OperatorSettings, **_: object) -> kopf.ConnectionInfo | None:
    """Use the file in KUBECONFIG."""
    return kopf.login_with_kubeconfig(settings=settings)


@kopf.on.create("example.com", "v1", "greetings")
@kopf.on.update("example.com", "v1", "greetings")
async def greet(spec: kopf.Spec, patch: kopf.Patch, **_: object) -> None:
    """Reconcile one object."""
    patch.status["message"] = f"Hello, {spec['name']}!"
    patch.status["replica"] = os.environ["POD_ID"]
