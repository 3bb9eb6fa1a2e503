"""The HTTP routes, the headers and the error codes of the ingress."""

import json

from tests.fixtures.harness import until

from .answers import response_facts

REQUESTS = [
    ("GET /", "shop"),
    ("GET /", None),
    ("GET /", "limited"),
    ("GET /readyz", None),
    ("GET /debug/config", None),
    ("GET /debug/explain/a", "shop"),
    ("GET /debug/metrics", None),
    ("GET /svc/mirror", None),
    ("POST /svc/mirror", None),
    ("POST /svc/nobody", None),
    ("POST /svc/silent?timeout=100ms", None),
]
HEADERS = ["X-Routed-To", "X-Route-Reason", "X-Table-Version", "X-Error"]


def ingress_facts(mesh):
    endpoints = [f"http://{mesh.addresses['web']}"]
    routing = {
        "version": "7",
        "keys": {"shop": "servers", "limited": "slow"},
        "default": "servers",
        "services": ["mirror", "silent"],
        "placements": {"servers": {"endpoints": endpoints}, "slow": {"endpoints": endpoints, "limit": {"rate": 1}}},
    }
    file, folder = mesh.world.write("routing.json", json.dumps(routing)), mesh.world.folder / "ingress"
    mesh.start("ingress", "ingress", file, "--folder", folder, "--listen", f"http://{mesh.addresses['ingress']}")
    mesh.world.ingress_folders.append(folder)

    def ask(request, key):
        headers = {"X-Routing-Key": key} if key else {}
        return mesh.http(request, "ingress", "1" if request.startswith("POST") else None, headers)

    until(lambda: ask("POST /svc/mirror", None).status == ask("GET /", "shop").status == 200, 30, "the ingress", 0.1)
    yield "headers that an endpoint gets", {name.lower(): "" for name in mesh.web.last_headers}
    for request, key in REQUESTS:
        response = ask(request, key)
        for _ in range(100 if key == "limited" else 0):
            response = response if response.status == 429 else ask(request, key)
        headers = {name: response.headers[name] for name in HEADERS if name in response.headers}
        present = {name: "" for name in ("X-Request-Id", "Retry-After") if name in response.headers}
        yield request + (f" with the key {key}" if key else ""), {**response_facts(response), **headers, **present}
