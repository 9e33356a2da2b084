"""Revisions, ranges, transactions and compaction."""

from gateway import (
    COMPACTED,
    EXHAUSTED,
    FUTURE,
    INVALID,
    IS_ETCD,
    NOT_FOUND,
    Case,
    Refused,
    call,
    get,
    grant,
    keys,
    op,
    put,
    revision,
    txn,
)

# Modules are imported before any test runs.
EMPTY_STORE = call("maintenance/hashkv")


class Revisions(Case):
    def test_an_empty_store_is_at_revision_1(self):
        self.assertEqual((revision(EMPTY_STORE), EMPTY_STORE["compact_revision"]), (1, -1))

    def test_only_changes_take_a_revision(self):
        self.assertEqual(revision(txn(op("put", "a"), op("put", "b"))), self.start + 1)
        self.assertEqual(revision(txn(op("delete_range", "c"))), self.start + 1)
        self.assertEqual(revision(txn(op("range", "a"))), self.start + 1)
        self.assertEqual(put("a"), self.start + 2)

    def test_a_past_read_has_the_current_header(self):
        first, second = put("a", "x"), put("a", "y")
        past = get("a", revision=first)
        self.assertEqual(revision(past), second)
        self.assertEqual(past["kvs"], [{"key": "a", "value": "x", "version": 1, "create_revision": first, "mod_revision": first}])

    def test_compaction_keeps_its_revision(self):
        put("a"), put("b")
        deleted = revision(call("kv/deleterange", key="b"))
        last = put("c")
        call("kv/compaction", revision=deleted, physical=True)
        self.assertEqual(keys(revision=deleted), "a")
        self.refused(COMPACTED, keys, revision=deleted - 1)
        self.refused(FUTURE, get, "a", revision=last + 1)
        self.refused(COMPACTED, call, "kv/compaction", revision=deleted)
        self.refused(FUTURE, call, "kv/compaction", revision=last + 1)


class Ranges(Case):
    def setUp(self):
        super().setUp()
        self.c, self.a, self.b = put("c", "y"), put("a", "z"), put("b", "x")

    def test_range_ends(self):
        found = [keys("b", ""), keys("b", "\0"), keys(), keys("a", "c"), keys("c", "a")]
        self.assertEqual(found, ["b", "bc", "abc", "ab", ""])

    def test_the_count_ignores_limit_and_filters(self):
        for query, expected in [
            ({"limit": 2}, ("ab", True)),
            ({"limit": 3}, ("abc", False)),
            ({"limit": 1, "min_mod_revision": self.b}, ("b", False)),
            ({"limit": 1, "max_create_revision": self.a}, ("a", True)),
            ({"limit": 2, "sort_target": "VALUE", "sort_order": "ASCEND"}, ("bc", True)),
            ({"limit": 1, "sort_order": "DESCEND"}, ("c", True)),
            ({"sort_target": "MOD"}, ("cab", False)),
            ({"count_only": True, "limit": 1}, ("", False)),
        ]:
            plain = get("a", range_end="z", **query)
            nested = txn(op("range", "a", range_end="z", **query))["responses"][0]["response_range"]
            for found in (plain, nested):
                names = "".join(kv["key"] for kv in found.get("kvs", []))
                self.assertEqual((names, found.get("more", False), found["count"]), (*expected, 3), query)

    def test_keys_only_has_no_values(self):
        expected = [{"key": "a", "version": 1, "create_revision": self.a, "mod_revision": self.a}]
        self.assertEqual(get("a", range_end="b", keys_only=True)["kvs"], expected)

    def test_a_large_range_is_complete(self):
        last = [put(key, key * 100_000) for key in "defghijk"][-1]
        put("e")
        for order, expected in [("ASCEND", "defghij"), ("DESCEND", "kjihgfe")]:
            found = get("d", range_end="z", limit=7, revision=last, sort_order=order)
            self.assertTrue([kv["value"] for kv in found["kvs"]] == [key * 100_000 for key in expected])
            self.assertEqual((found["count"], found["more"]), (8, True))


class Transactions(Case):
    def test_a_read_sees_earlier_writes(self):
        found = txn(op("put", "a"), op("range", "a"))["responses"][1]["response_range"]
        self.assertEqual(found["kvs"][0]["mod_revision"], self.start + 1)

    def test_comparisons(self):
        put("a", "x"), put("b", "y")
        for compare, expected in [
            ({"key": "missing", "target": "VALUE", "value": ""}, False),
            ({"key": "missing", "target": "VALUE", "result": "NOT_EQUAL", "value": "x"}, False),
            ({"key": "missing", "target": "MOD", "mod_revision": 0}, True),
            ({"key": "missing", "target": "CREATE"}, True),
            ({"key": "a", "target": "VERSION", "result": "GREATER"}, True),
            ({"key": "a", "range_end": "z", "target": "VERSION", "version": 1}, True),
            ({"key": "a", "range_end": "z", "target": "VALUE", "value": "x"}, False),
        ]:
            self.assertEqual(txn(compare=[compare]).get("succeeded", False), expected, compare)

    def test_a_refused_transaction_writes_nothing(self):
        duplicate = (INVALID, "duplicate key given in txn request")
        for second, error in [
            (op("put", ""), (INVALID, "key is not provided")),
            (op("put", "a"), duplicate),
            (op("delete_range", "0", range_end="z"), duplicate),
            ({"request_txn": {"failure": [op("put", "a")]}}, duplicate),
            ({"request_txn": {"success": [op("range", "a")] * 127}}, (INVALID, "too many operations in txn request")),
            (op("put", "b", value="x", ignore_value=True), (INVALID, "value is provided")),
            (op("put", "b", lease=1, ignore_lease=True), (INVALID, "lease is provided")),
            (op("put", "b", ignore_value=True), (INVALID, "key not found")),
            ({}, (INVALID, "key not found")),
            (op("put", "b", lease=404), (NOT_FOUND, "requested lease not found")),
            (op("range", "b", revision=self.start + 9), FUTURE),
            (op("range", "b", sort_order=9), (INVALID, "invalid sort option")),
        ]:
            self.refused(error, txn, op("put", "a"), second)
        self.assertEqual(keys(), "")

    def test_both_branches_may_write_a_key(self):
        txn({"request_txn": {"success": [op("put", "a")], "failure": [op("put", "a")]}})
        self.assertEqual(keys(), "a")

    def test_a_request_has_a_size_limit(self):
        self.refused((INVALID, "request is too large"), put, "a", "x" * (1_600_000 if IS_ETCD else 4_200_000))

    def test_nospace_allows_reads_and_deletes(self):
        put("a")
        call("maintenance/alarm", action="ACTIVATE", memberID=7, alarm="NOSPACE")
        self.addCleanup(call, "maintenance/alarm", action="DEACTIVATE", memberID=7, alarm="NOSPACE")
        self.assertEqual(call("maintenance/alarm")["alarms"], [{"memberID": 7, "alarm": "NOSPACE"}])
        for write in (lambda: put("b"), lambda: txn(op("put", "b")), grant):
            self.refused((EXHAUSTED, "mvcc: database space exceeded"), write)
        self.assertEqual((keys(), call("kv/deleterange", key="a")["deleted"]), ("a", 1))


class LargeDelete(Case):
    """The keys hold 18 MB, which is more than one revision of a RaftCluster may delete."""

    KEYS = "abcdefghijklm"

    def fill(self, **more):
        return max(put(key, key * 1_400_000, **more) for key in self.KEYS)

    def test_a_range_is_deleted_in_steps(self):
        put("z")
        last = self.fill()
        response = call("kv/deleterange", key="a", range_end="z")
        self.assertEqual((response["deleted"], revision(response), keys()), (13, last + (1 if IS_ETCD else 3), "z"))
        self.assertEqual(keys("a", "z", revision=last, keys_only=True), self.KEYS)

    def test_a_revocation_returns_after_the_last_key_is_deleted(self):
        lease = grant()
        last = self.fill(lease=lease)
        response = call("lease/revoke", ID=lease)
        self.assertEqual((revision(response), keys()), (last + (1 if IS_ETCD else 2), ""))

    def test_a_delete_that_needs_one_revision_is_refused(self):
        if IS_ETCD:
            self.skipTest("etcd has no limit")
        self.fill()
        with self.assertRaisesRegex(Refused, "nothing was deleted"):
            call("kv/deleterange", key="a", range_end="z", prev_kv=True)
        with self.assertRaisesRegex(Refused, "too much data to delete"):
            txn(op("delete_range", "a", range_end="z"))
        self.assertEqual(keys(keys_only=True), self.KEYS)
