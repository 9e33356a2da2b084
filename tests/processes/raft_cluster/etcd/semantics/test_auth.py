"""Users, roles and permissions."""

import json
import unittest

from gateway import (
    DENIED,
    INVALID,
    IS_ETCD,
    PRECONDITION,
    UNAUTHENTICATED,
    UNAVAILABLE,
    Case,
    b64,
    call,
    create,
    get,
    keys,
    op,
    put,
    send,
    txn,
)

NO_PERMISSION = (DENIED, "permission denied")
NO_USER = (INVALID, "user name is empty")


def log_in(name):
    return call("auth/authenticate", name=name, password="secret")["token"]


class Auth(Case):
    @classmethod
    def setUpClass(cls):
        for name in ("root", "app"):
            call("auth/user/add", name=name, password="secret")
            call("auth/role/add", name=name)
            call("auth/user/grant", user=name, role=name)
        for access, key, end in [("READWRITE", "a", "c"), ("READ", "c", "e"), ("WRITE", "w", "")]:
            call("auth/role/grant", name="app", perm={"permType": access, "key": key, "range_end": end})
        call("auth/enable")
        cls.root, cls.app = log_in("root"), log_in("app")
        cls.addClassCleanup(call, "auth/disable", cls.root)

    def setUp(self):
        call("kv/deleterange", self.root, key="\0", range_end="\0")

    def test_credentials_are_required(self):
        self.refused(NO_USER, get, "a")
        self.refused(NO_USER, put, "a")
        self.refused((UNAUTHENTICATED, "invalid auth token"), get, "a", token="x")
        failed = (INVALID, "authentication failed, invalid user ID or password")
        self.refused(failed, call, "auth/authenticate", name="root", password="wrong")

    def test_permissions_must_cover_the_range(self):
        put("b", token=self.app), put("w", token=self.app)
        self.assertEqual(keys("a", "e", token=self.app), "b")
        for denied in [
            op("range", "a", range_end="f"),
            op("range", "a", range_end="\0"),
            op("range", "w"),
            op("put", "c"),
            op("delete_range", "w", prev_kv=True),
        ]:
            self.refused(NO_PERMISSION, txn, failure=[denied], token=self.app)
        self.refused(NO_PERMISSION, txn, compare=[{"key": "w"}], token=self.app)
        self.refused(NO_PERMISSION, put, "w", prev_kv=True, token=self.app)
        reason = next(self.stream("watch", create("w"), token=self.app))["cancel_reason"]
        self.assertEqual(reason, "rpc error: code = PermissionDenied desc = etcdserver: permission denied")

    def test_a_lease_needs_the_rights_to_its_keys(self):
        lease = call("lease/grant", self.root, TTL=600)["ID"]
        put("z", lease=lease, token=self.root)
        self.refused(NO_PERMISSION, call, "lease/revoke", self.app, ID=lease)
        self.refused(NO_PERMISSION, call, "lease/timetolive", self.app, ID=lease, keys=True)
        self.refused(NO_PERMISSION, put, "a", lease=lease, token=self.app)

    def test_administration_needs_root(self):
        for path in ("auth/disable", "auth/user/list", "auth/user/get", "maintenance/defragment", "maintenance/hash"):
            self.refused(NO_PERMISSION, call, path, self.app, name="root")
        self.assertEqual(call("auth/user/get", self.app, name="app")["roles"], ["app"])
        self.refused((INVALID, "invalid auth management"), call, "auth/user/delete", self.root, name="root")
        self.refused((PRECONDITION, "role name already exists"), call, "auth/role/add", self.root, name="app")

    def test_a_new_password_revokes_tokens(self):
        call("auth/user/add", self.root, name="old", password="secret")
        token = log_in("old")
        call("auth/user/changepw", self.root, name="old", password="other")
        self.refused((UNAUTHENTICATED, "invalid auth token"), get, "a", token=token)

    def test_a_new_password_leaves_watches_open(self):
        watch = self.watch("a", token=self.app)
        call("auth/user/changepw", self.root, name="app", password="secret")
        type(self).app = log_in("app")
        put("a", token=self.root)
        self.assertIn("events", next(watch))

    @unittest.skipIf(IS_ETCD, "current etcd asks for a login")
    def test_members_are_listed_before_a_login(self):
        self.assertTrue(call("cluster/member/list")["members"])

    @unittest.skipIf(IS_ETCD, "as in etcd 3.7.5")
    def test_calls_that_need_less_than_root(self):
        self.assertTrue(call("auth/status")["enabled"])
        for path in ("maintenance/status", "maintenance/alarm"):
            self.refused(NO_USER, call, path)
            call(path, self.app)
        lease = call("lease/grant", self.app, TTL=600)["ID"]
        put("a", lease=lease, token=self.app)
        self.assertIn({"ID": lease}, call("lease/leases", self.app)["leases"])
        put("w", lease=lease, token=self.app)
        self.refused(NO_PERMISSION, call, "lease/leases", self.app)

    @unittest.skipIf(IS_ETCD, "stricter than etcd")
    def test_enabling_asks_anonymous_watchers_to_resume(self):
        call("auth/disable", self.root)
        connection = send("watch", create("a"))
        self.addCleanup(connection.close)
        lines = map(json.loads, connection.getresponse())
        self.assertTrue(next(lines)["result"]["created"])
        call("auth/enable")
        put("a", token=self.root)
        self.assertEqual(next(lines)["error"]["code"], UNAVAILABLE)

    @unittest.skipIf(IS_ETCD, "stricter than etcd")
    def test_no_other_call_is_anonymous(self):
        for service, names in {
            "kv": "txn deleterange compaction",
            "lease": "grant revoke keepalive timetolive leases",
            "lock": "lock unlock",
            "election": "campaign proclaim leader observe resign",
            "maintenance": "alarm status hashkv snapshot transfer-leadership",
            "auth": "user/add user/grant user/changepw role/get role/list role/grant",
        }.items():
            for name in names.split():
                self.refused(NO_USER, call, f"{service}/{name}", key="a", name=b64("a"), leader={"key": "a"})
        self.refused(NO_PERMISSION, txn, {"request_txn": {"success": [op("put", "z")]}}, token=self.app)

    @unittest.skipIf(IS_ETCD, "stricter than etcd")
    def test_a_revoked_permission_cancels_its_watch(self):
        call("auth/role/grant", self.root, name="app", perm={"key": "r"})
        watch = self.watch("r", token=self.app)
        call("auth/role/revoke", self.root, role="app", key="r")
        put("r", token=self.root)
        self.assertIn("permission denied", next(watch)["cancel_reason"])
