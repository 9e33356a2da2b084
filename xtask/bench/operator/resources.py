"""Creates RaftClusters, and acts as their kubelet and volume provisioner."""

import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from control_plane import Api
from members import MEMBERS, Group, StatusServer

GROUP_VERSION = "quorate.dev/v1alpha1"
# Each sync of the StatefulSet controller scans its namespace.
NAMESPACE_SIZE = 20
# The operator reconciles a starting resource twice a second, so more would only add work.
IN_FLIGHT = 16


def create_all(api: Api, count: int) -> list[Group]:
    """Returns once all resources are Ready."""
    started = time.monotonic()
    server = StatusServer()
    # Each resource takes a cluster IP, and the test cluster's own range has only 254.
    addresses = {"metadata": {"name": "many"}, "spec": {"cidrs": ["198.19.128.0/18"]}}
    api.create("/apis/networking.k8s.io/v1/servicecidrs", addresses)
    for number in range(0, count, NAMESPACE_SIZE):
        api.create("/api/v1/namespaces", {"metadata": {"name": _namespace(number)}})
    groups = []
    with ThreadPoolExecutor(IN_FLIGHT) as pool:
        for group in pool.map(lambda number: _create(api, server, number), range(count)):
            groups.append(group)
            if len(groups) % 100 == 0 or len(groups) == count:
                elapsed = time.monotonic() - started
                print(f"{len(groups)} are Ready after {elapsed:.0f} s", file=sys.stderr)
    return groups


def statuses(api: Api) -> list[Any]:
    return [item["status"] for item in api.items(f"/apis/{GROUP_VERSION}/raftclusters")]


def wait_for_status(api: Api, group: Group, holds: Callable[[Any], bool]) -> None:
    for item in api.watch(_path(group.namespace), f"fieldSelector=metadata.name={group.name}"):
        if holds(item["status"]):
            return


def is_ready(status: Any) -> bool:
    conditions = status.get("conditions", [])
    return any(it["type"] == "Ready" and it["status"] == "True" for it in conditions)


def _create(api: Api, server: StatusServer, number: int) -> Group:
    namespace = _namespace(number)
    name = f"demo-{number}"
    resource = {
        "apiVersion": GROUP_VERSION,
        "kind": "RaftCluster",
        "metadata": {"name": name},
        "spec": {"members": MEMBERS, "storage": {"size": "1Gi"}},
    }
    uid = api.create(_path(namespace), resource)["metadata"]["uid"]
    group = Group(number, namespace, name, uid)
    core = f"/api/v1/namespaces/{namespace}"
    created = set()
    for pod in api.watch(f"{core}/pods", f"labelSelector=app.kubernetes.io/instance={name}"):
        created.add(pod["metadata"]["name"])
        if len(created) == MEMBERS:
            break
    for ordinal in range(MEMBERS):
        server.listen(group, ordinal)
        bound = {"phase": "Bound", "capacity": {"storage": "1Gi"}}
        api.patch_status(f"{core}/persistentvolumeclaims/data-{group.pod(ordinal)}", bound)
    for ordinal in range(MEMBERS):
        api.patch_status(f"{core}/pods/{group.pod(ordinal)}", _running(group.address(ordinal)))
    wait_for_status(api, group, is_ready)
    return group


def _running(address: str) -> Any:
    # An hour ago, so that `minReadySeconds` has passed.
    since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - 3600))
    types = ["PodScheduled", "Initialized", "ContainersReady", "Ready"]
    return {
        "phase": "Running",
        "podIP": address,
        "podIPs": [{"ip": address}],
        "startTime": since,
        "conditions": [{"type": it, "status": "True", "lastTransitionTime": since} for it in types],
    }


def _namespace(number: int) -> str:
    return f"many-{number // NAMESPACE_SIZE}"


def _path(namespace: str) -> str:
    return f"/apis/{GROUP_VERSION}/namespaces/{namespace}/raftclusters"
