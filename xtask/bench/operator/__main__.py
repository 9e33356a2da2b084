"""Measures the operator's CPU time and memory with many RaftClusters, idle and under load.

The API server and the StatefulSet controller are real, and the pods are simulated. It needs root.
"""

import argparse
import resource
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from control_plane import DEADLINE, Api, control_plane
from members import Group
from operator_process import Operator
from resources import create_all, is_ready, statuses, wait_for_status

# Longer than the longest delay between two polls of a member.
POLL_SECONDS = 6
ELECTIONS = 20


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("operator", type=Path, help="the quorate-operator to measure")
    parser.add_argument("--resources", type=int, default=1000)
    parser.add_argument("--seconds", type=int, default=60, help="under load; idle is a third")
    parser.add_argument("--restart-as", type=Path, help="then start and measure this operator")
    parser.add_argument("--xtask", help="a built quorate-xtask, in place of `cargo xtask`")
    args = parser.parse_args()
    for program in filter(None, [args.operator, args.restart_as]):
        if not program.is_file():
            parser.error(f"there is no {program}: build it first")
    if args.resources < 1 or args.seconds < 30:
        parser.error("it needs at least one resource and 30 seconds")
    # Each simulated member has two sockets.
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))

    with control_plane([args.xtask] if args.xtask else ["cargo", "xtask"]) as api:
        with closing(Operator(args.operator, api.kubeconfig)) as operator:
            groups = create_all(api, args.resources)
            measure_all(api, operator, groups, args.seconds)
        if args.restart_as:
            with closing(Operator(args.restart_as, api.kubeconfig)) as operator:
                measure_startup(operator, len(groups))
                measure_all(api, operator, groups, args.seconds)


def measure_all(api: Api, operator: Operator, groups: list[Group], seconds: int) -> None:
    time.sleep(POLL_SECONDS)
    measure_usage("idle", operator, seconds / 3)
    # Clients that all began at once would make the status writes come in bursts.
    for group in groups:
        group.is_loaded = True
        time.sleep(30 / len(groups))
    measure_usage("under load", operator, seconds)
    measure_freshness(api, groups)
    for group in groups:
        group.is_loaded = False


def measure_usage(state: str, operator: Operator, seconds: float) -> None:
    counters = operator.counters()
    cpu_seconds = operator.cpu_seconds()
    time.sleep(seconds)
    millicores = 1000 * (operator.cpu_seconds() - cpu_seconds) / seconds
    print(f"{state}: {millicores:.1f} millicores over {seconds:.0f} s, {operator.memory()}")
    for series, total in operator.counters().items():
        if increase := total - counters.get(series, 0):
            print(f"  {series}: {increase / seconds:.2f} per second")


def measure_freshness(api: Api, groups: list[Group]) -> None:
    """An operator that falls behind also uses little CPU time."""
    now = time.time()
    current = statuses(api)
    if not all(map(is_ready, current)):
        raise RuntimeError("a resource is no longer Ready")
    ages = [now - status["members"][0]["applied"] / 1000 for status in current]
    print(f"age of the counters in status: {spread(ages)}")

    def elect(group: Group) -> float:
        started = time.monotonic()
        group.term += 1
        leader = group.pod(group.leader())
        wait_for_status(api, group, lambda status: status.get("leader") == leader)
        return time.monotonic() - started

    with ThreadPoolExecutor(ELECTIONS) as pool:
        delays = list(pool.map(elect, groups[:ELECTIONS]))
    print(f"from an election to status.leader: {spread(delays)}")


def measure_startup(operator: Operator, count: int) -> None:
    """Waits until a new operator skips the reconciles of most resources."""
    started = time.monotonic()
    skipped = 0.0
    while skipped < 2 * count:
        if time.monotonic() - started > DEADLINE:
            raise TimeoutError("the operator does not settle")
        time.sleep(POLL_SECONDS)
        skipped = sum(total for name, total in operator.counters().items() if "skipped" in name)
    elapsed = time.monotonic() - started
    print(f"restart: {operator.cpu_seconds():.1f} s of CPU in {elapsed:.0f} s, {operator.memory()}")


def spread(seconds: list[float]) -> str:
    return f"median {statistics.median(seconds):.1f} s, maximum {max(seconds):.1f} s"


if __name__ == "__main__":
    main()
