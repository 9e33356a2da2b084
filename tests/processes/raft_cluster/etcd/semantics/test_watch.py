"""The Watch service."""

import unittest

from gateway import COMPACTED, IS_ETCD, Case, call, create, op, put, revision, txn


def events(responses):
    return (event for response in responses for event in response["events"])


class Watches(Case):
    def test_a_watch_starts_now_or_at_its_revision(self):
        first = put("a")
        watches = [self.watch("a", start_revision=start) for start in (first, 0, first + 2)]
        put("a"), put("a")
        self.assertEqual([next(events(watch))["kv"]["version"] for watch in watches], [1, 2, 3])

    def test_a_compacted_start_is_canceled(self):
        put("a")
        last = revision(call("kv/deleterange", key="a"))
        call("kv/compaction", revision=last, physical=True)
        response = next(self.watch("a", start_revision=last - 1))
        self.assertEqual((response["canceled"], response["compact_revision"]), (True, last))
        event = next(events(self.watch("a", start_revision=last, prev_kv=True)))
        self.assertEqual(event, {"type": "DELETE", "kv": {"key": "a", "mod_revision": last}})

    @unittest.skipIf(IS_ETCD, "etcd leaves the client at the compacted revision")
    def test_compaction_moves_an_idle_watcher_forward(self):
        idle, busy = self.watch("a"), self.watch("b")
        put("b")
        last = put("b")
        versions = events(busy)
        self.assertEqual([next(versions)["kv"]["version"] for _ in range(2)], [1, 2])
        call("kv/compaction", revision=last)
        progress = next(idle)
        self.assertEqual((set(progress), revision(progress)), ({"header"}, last))
        put("b")
        self.assertIn("events", next(busy))

    def test_invalid_watches_are_created_and_canceled(self):
        for request, reason in [
            (create("a", watch_id=7), "mvcc: duplicate watch ID provided on the WatchStream"),
            (create("b", range_end="a"), "mvcc: watcher range is empty"),
            (create("a", start_revision=-1), f"etcdserver: {COMPACTED[1]}"),
        ]:
            responses = self.stream("watch", create("a", watch_id=7), request)
            self.assertEqual(next(responses)["watch_id"], 7)
            expected = {"header": None, "watch_id": -1, "created": True, "canceled": True, "cancel_reason": reason}
            self.assertEqual(next(responses) | {"header": None}, expected)

    def test_a_cancel_is_answered_once(self):
        cancel = {"cancel_request": {}}
        responses = self.stream("watch", create("a"), cancel, cancel, create("b"))
        fields = [set(next(responses)) - {"header"} for _ in range(3)]
        self.assertEqual(fields, [{"created"}, {"canceled"}, {"created", "watch_id"}])

    def test_a_revision_is_one_response_in_order_of_operations(self):
        watch = self.watch("", range_end="\0")
        txn(*(op("put", key) for key in "bca"))
        self.assertEqual([event["kv"]["key"] for event in next(watch)["events"]], list("bca"))

    def test_only_the_last_fragment_is_unmarked(self):
        for key in "abc":
            put(key, "x" * 800_000)
        watch = self.watch("a", range_end="z", prev_kv=True, fragment=True)
        call("kv/deleterange", key="a", range_end="z")
        parts = [next(watch)]
        while parts[-1].get("fragment"):
            parts.append(next(watch))
        self.assertGreater(len(parts), 1)
        self.assertEqual([event["kv"]["key"] for event in events(parts)], list("abc"))

    def test_previous_pairs_and_filters(self):
        options = [{"prev_kv": True}, {"filters": ["NOPUT"]}, {"filters": ["NODELETE"]}]
        every, deletes, puts = [events(self.watch("a", **option)) for option in options]
        first = put("a", "x")
        call("kv/deleterange", key="a")
        put("a", "y")
        pair = {"key": "a", "value": "x", "version": 1, "create_revision": first, "mod_revision": first}
        delete = {"type": "DELETE", "kv": {"key": "a", "mod_revision": first + 1}}
        self.assertEqual([next(every), next(every)], [{"kv": pair}, dict(delete, prev_kv=pair)])
        self.assertEqual(next(deletes), delete)
        self.assertEqual([next(puts)["kv"]["value"] for _ in range(2)], ["x", "y"])

    def test_progress_follows_the_events(self):
        first, last = put("a"), put("b")
        watch = self.watch("a", start_revision=first, progress_notify=True)
        self.assertIn("events", next(watch))
        progress = next(watch)
        self.assertEqual((set(progress), revision(progress)), ({"header"}, last))

    def test_requested_progress_needs_every_watcher_to_have_started(self):
        for start, expected in [(0, -1), (self.start + 9, 5)]:
            ticking = create("b", watch_id=5, progress_notify=start > 0)
            responses = self.stream("watch", create("a", start_revision=start), ticking, {"progress_request": {}})
            progress = next(response for response in responses if "created" not in response)
            self.assertEqual((progress["watch_id"], revision(progress)), (expected, self.start))
