"""Loads every client listener of a resource, and checks the members' memory.

main.py spec KIND SCALE         prints the patch of the kind's spec
main.py load KIND SCALE FILE    runs the loads against the resource that FILE describes

SCALE is `small` or `full`. QUORATE_ONLY selects the loads whose line has one of its comma-separated texts.
"""

import importlib
import json
import os
import re
import resource
import sys
import threading
import time
from pathlib import Path

from loads import Largest, Listener, Load, Run, SlowReaders, Uploads
from target import MIB, RssSampler, Target, anonymous_rss, wait

INTERNAL_PORTS = {"health", "admin", "peer", "bus", "agent"}
# Readers come first, so that a watch finds its history. The largest operations come last, because they raise the allowed peak.
LOAD_TYPES = [SlowReaders, Uploads, Largest]
# What a member's own clients, such as a JobQueue's workers, may hold at any moment.
IDLE_BYTES = 256 << 10


def check_coverage(target: Target, listeners: list[Listener]) -> None:
    ports = set(target.ports) - INTERNAL_PORTS
    assert ports == {it.port for it in listeners}, f"each of the ports {ports} needs a listener in kinds/"
    for listener in listeners:
        assert {type(it) for it in listener.loads} == set(LOAD_TYPES), f"{listener.protocol} lacks a type of load"


def drive(run: Run, load: Load, oversized: int) -> None:
    """Runs one load beside the small requests, and checks the budget's counts."""
    target = run.target
    before = target.budget()
    idle = before["bytes"]
    run.perform(load.setup)
    with run.connect(run.listener.small[0]) as connection:
        small = threading.Thread(target=run.send_small_requests, args=[connection])
        small.start()
        try:
            load.run(run)
        finally:
            run.is_over.set()
            small.join()

    def held() -> dict[str, int]:
        return {use: now - idle[use] for use, now in target.budget()["bytes"].items() if now > idle[use] + IDLE_BYTES}

    try:
        wait("the budget is idle", lambda: not held(), 20)
    except AssertionError:
        run.failures[f"bytes that stay reserved after the clients have left: {held()}"] += 1
    budget = target.budget()
    for use, peak in budget["peak_bytes"].items():
        limit = budget["limit_bytes"][use]
        # The peak never falls, so a later load is blamed only if it has raised it.
        if peak > limit + (0 if use == "connection" else oversized) and peak > before["peak_bytes"][use]:
            run.failures[f"the {use} budget of {limit / MIB:.1f} MiB peaked at {peak / MIB:.1f} MiB"] += 1


def load_all(kind: str, target: Target, listeners: list[Listener], is_full: bool) -> bool:
    """Runs every load, also after one has failed. Returns whether all have passed."""
    check_coverage(target, listeners)
    sampler = RssSampler(target)
    for listener in listeners:
        Run(target, listener, is_full).perform(listener.setup)
    plan = [(listener, load) for type_ in LOAD_TYPES for listener in listeners for load in listener.loads if type(load) is type_]
    has_passed, oversized = True, 0
    for listener, load in plan:
        title = f"{kind} {listener.protocol}, {load.name}"
        if not any(it in title for it in os.environ.get("QUORATE_ONLY", "").split(",")):
            continue
        started = time.monotonic()
        run = Run(target, listener, is_full)
        oversized = max(oversized, load.size)
        try:
            drive(run, load, oversized)
        except Exception as error:  # noqa: BLE001
            run.fail("the load", error)
        peaks = sampler.take()
        for member, peak in zip(target.members, peaks, strict=True):
            if peak > member["request"]:
                run.failures[f"{member['name']} has passed its request of {member['request'] // MIB} MiB"] += 1
        print(
            f"{'FAILED' if run.failures else 'ok'} {title} ({time.monotonic() - started:.1f} s):",
            f"peak RssAnon {', '.join(str(it // MIB) for it in peaks)} MiB;",
            f"reserved {', '.join(f'{use} {it / MIB:.1f}' for use, it in sorted(run.used.items()))} MiB;",
            f"{', '.join(f'{count} {it}' for it, count in run.outcomes.items())};",
            f"{run.small_rounds} small rounds, the slowest {run.slowest_small_seconds:.1f} s",
            *(f"\n    {count} x {it}" for it, count in run.failures.most_common(6)),
            flush=True,
        )
        has_passed &= not run.failures
        if ended := [it["name"] for it in target.members if anonymous_rss(it["pid"]) is None]:
            print(f"FAILED {title}: {', '.join(ended)} ended, so the remaining loads are skipped")
            return False
    return has_passed


def main(verb: str, kind: str, scale: str, file: str = "") -> int:
    module = importlib.import_module("kinds." + re.sub(r"\B([A-Z])", r"_\1", kind).lower())
    is_full = {"small": False, "full": True}[scale]
    if verb == "spec":
        print(json.dumps(module.spec(is_full)))
        return 0
    _, open_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files, open_files))
    target = Target(json.loads(Path(file).read_text()))
    return 0 if load_all(kind, target, module.listeners(is_full), is_full) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
