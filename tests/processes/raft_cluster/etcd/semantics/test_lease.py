"""Leases, and the locks and elections that use them."""

from gateway import NOT_FOUND, OUT_OF_RANGE, PRECONDITION, Case, b64, call, grant, keys, put, receive, revision, send


class Leases(Case):
    def test_ids_and_ttls(self):
        self.assertEqual(call("lease/grant", TTL=600, ID=77)["ID"], 77)
        self.refused((PRECONDITION, "lease already exists"), call, "lease/grant", TTL=600, ID=77)
        self.assertIn({"ID": 77}, call("lease/leases")["leases"])
        self.assertEqual(call("lease/keepalive", ID=77)["result"]["TTL"], 600)
        self.assertEqual(call("lease/grant", TTL=1)["TTL"], 2)
        self.refused((OUT_OF_RANGE, "too large lease TTL"), grant, 9_000_000_001)

    def test_a_missing_lease(self):
        self.assertEqual(call("lease/timetolive", ID=404)["TTL"], -1)
        self.assertNotIn("TTL", call("lease/keepalive", ID=404)["result"])
        self.refused((NOT_FOUND, "requested lease not found"), call, "lease/revoke", ID=404)

    def test_a_put_without_a_lease_detaches(self):
        lease = grant()
        put("a", lease=lease), put("b", lease=lease), put("a"), put("b", ignore_lease=True)
        self.assertEqual(call("lease/timetolive", ID=lease, keys=True)["keys"], ["b"])
        call("lease/revoke", ID=lease)
        self.assertEqual(keys(), "a")

    def test_expiry_is_a_revision(self):
        watch = self.watch("a", filters=["NOPUT"])
        written = put("a", lease=grant(2))
        self.assertEqual(next(watch)["events"], [{"type": "DELETE", "kv": {"key": "a", "mod_revision": written + 1}}])

    def test_a_lock_skips_a_waiter_that_has_left(self):
        held = call("lock/lock", name=b64("m"), lease=grant())
        watch, waiters = self.watch("m/", range_end="m0"), []
        for _ in range(2):
            waiters.append(send("lock/lock", {"name": b64("m"), "lease": grant()}))
            next(watch)
        waiters[0].close()
        self.assertEqual(next(watch)["events"][0]["type"], "DELETE")
        unlocked = revision(call("lock/unlock", key=held["key"]))
        acquired = receive(waiters[1])
        self.assertEqual((acquired["key"], revision(acquired)), (keys(), unlocked))

    def test_an_observer_sees_every_proclamation(self):
        name = b64("e")
        leader = call("election/campaign", name=name, lease=grant(), value="a")["leader"]
        observed = self.stream("election/observe", {"name": name})
        second = send("election/campaign", {"name": name, "lease": grant(), "value": "d"})
        for value in "bc":
            call("election/proclaim", leader=leader, value=value)
        self.assertEqual(call("election/leader", name=name)["kv"]["value"], "c")
        call("election/resign", leader=leader)
        receive(second)
        self.assertEqual([next(observed)["kv"]["value"] for _ in range(4)], list("abcd"))
