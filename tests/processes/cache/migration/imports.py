"""Scenarios of `quorate cache import` and `redis-cli --rdb`. Arguments select some by name."""

import json
import os
import sys
from pathlib import Path

import redis
from data import CACHE_WRITES, STANDALONE_WRITES, WRITES, assert_equal, connect, contents, fill, repeating, writing
from harness import CLEANUP, QUORATE, Import, Server, compare, create, eventually, export, folder, get, run

ALL_WRITES = WRITES + CACHE_WRITES + STANDALONE_WRITES


def url_of(resource="cache/demo"):
    return get(resource, ".status.endpoints.client[0]")


def follow(source, target="demo"):
    job = Import(target, "--flush", "--from", source.url)
    job.wait_for("following")
    return job


def round_trip(version=None, sizes=(1, 130)):
    source = Server(version)
    fill(source.client, sizes)
    if not version:
        # Redis 7.0 reads one of these sizes from no later server.
        source.client.delete("stream-boundaries")
    with writing(connect(source.url), ALL_WRITES):
        job = follow(source)
        source.client.client_kill_filter(_type="slave")
        job.wait_for("resumed")
        # The first pending entry is deleted, and only Redis 6 keeps it pending after a claim.
        connect(source.url).execute_command(*"xautoclaim streamshort:130 a e 0 0 count 1".split())
    assert "starting again" not in job.finish()
    expected = contents(source.url)
    assert_equal(contents(url_of()), expected)
    # Redis 6 cannot load the streams of later versions.
    back = export("cache/demo", "valkey" if version == "redis6" else version)
    assert_equal(contents(back.url), expected)
    assert f" {len(expected)} keys are equal" in compare("demo", "--from", back.url)
    for origin, destination in [(source.url, url_of()), (url_of(), back.url)]:
        connect(destination).flushdb()
        reader, writer = connect(origin), connect(destination)
        for key in reader.keys():
            writer.restore(key, max(reader.pttl(key), 0), reader.dump(key))
        assert_equal(contents(destination), expected)


def library(name):
    return f"#!lua name={name}\nredis.register_function('{name}', function() return '{name}' end)"


def field_expiry_and_functions(version="valkey"):
    source = Server(version)
    call = connect(source.url).execute_command
    call("hset", "h", "kept", 1, "a", 1, "b", 2)
    call("hexpire", "h", 9000, "fields", 1, "a")
    call("hexpire", "h", 8000, "fields", 1, "b")
    for name in "saved", "deleted":
        call("function", "load", library(name))
    job = follow(source)
    call("hsetex", "h", "ex", 7000, "fields", 1, "c", 3)
    call("hsetex", "h", "px", 50, "fields", 1, "gone", 4)
    call("hpersist", "h", "fields", 1, "b")
    call("function", "load", library("followed"))
    call("function", "delete", "deleted")
    eventually(lambda: call("hlen", "h") == 4)
    assert "verified 1 keys" in job.finish()
    expiries = "hpexpiretime h fields 5 kept a b c gone".split()
    for url in url_of(), export("cache/demo", "valkey").url:
        copy = connect(url).execute_command
        assert copy(*expiries) == call(*expiries)
        assert [copy("fcall", it, 0) for it in ("saved", "followed")] == [b"saved", b"followed"]
        assert len(copy("function", "list")) == 2
    connect(url_of()).execute_command("function", "flush")


def versions():
    for version in ["valkey", "redis8"]:
        field_expiry_and_functions(version)
    for version in ["valkey", "redis8", "redis6"]:
        round_trip(version, (1, 5, 130, 1500))
        append_only_files(version)
        guarded_source(version)


def differences(version=None, target="cache/demo", url=None):
    """Each change is to one of many keys or elements, so a sample would miss it."""
    source = Server(version)
    source.client.eval("for i = 1, 5000 do redis.call('set', i, i) end", 0)
    source.client.hset("hash", mapping={it: it for it in range(2500)})
    job = follow(source, target)
    client = connect(url or url_of())
    client.delete(17)
    client.expire(18, 9000)
    client.hset("hash", 1234, "changed")
    connect(url or url_of(), 5).set("extra", 1)
    job.process.terminate()
    source.client.save()
    file = source.directory / "dump.rdb"
    for output in [job.output(1), compare(target, "-f", file, code=1)]:
        for text in [
            'missing in the target (1)\n  "17" in database 0',
            'expiry (1)\n  "18" in database 0',
            'value (1)\n  "hash" in database 0',
            'only in the target (1)\n  "extra" in database 5',
            "4998 keys are equal, 4 differ",
        ]:
            assert text in output and "finished" not in output, output
    # Keys expire and are deleted throughout the comparison.
    source.client.eval("for i = 1, 2000 do redis.call('pexpire', i, 3 * i) end", 0)
    numbers = iter(range(2001, 10**9))
    with repeating(lambda: source.client.delete(next(numbers))):
        assert "finished" in Import(target, "--flush", "--from", source.url, "--idle=0").output()


def without_psync(version=None):
    source = Server(version, "--rename-command", "psync", "")
    fill(source.client, (1, 130))
    source.client.delete("stream-boundaries")
    source.client.function_load(library("scanned"))
    with writing(connect(source.url), ALL_WRITES):
        job = Import("demo", "--flush", "--from", source.url)
        job.wait_for("not following")
        source.client.set("late", 1)
    source.client.delete(source.client.randomkey())
    output = job.finish()
    assert "SCAN and DUMP instead" in output and "may be lost" not in output and "copied the keys that differ" in output, output
    assert_equal(contents(url_of()), contents(source.url))
    assert connect(url_of()).execute_command("fcall", "scanned", 0) == b"scanned"
    source.client.flushall()
    source.client.function_flush()
    source.client.function_load(library("scanned").replace("name=scanned", "name=renamed"))
    assert "FUNCTION DELETE" in Import("demo", "--flush", "--from", source.url, "--idle=0").output(1)
    connect(url_of()).execute_command("function", "flush")


def same_memory():
    """A Valkey that refuses PSYNC moves live into a Cache with its `maxmemory`."""
    megabytes = 128
    source = Server("valkey", "--rename-command", "psync", "", "--maxmemory", f"{megabytes}mb")
    call = connect(source.url).execute_command
    script = """for key = ARGV[1], ARGV[1] + 499 do for n = 1, 100 do
        local id = math.random(999999)
        redis.call('sadd', 'followers:' .. key, id)
        redis.call('zadd', 'timeline:' .. key, 1800000000000 + id, 'post:' .. id)
        redis.call('rpush', 'events:' .. key, 'event:' .. id)
        if n <= 5 then redis.call('sadd', 'tags:' .. key, 'tag:' .. id) end
    end redis.call('hsetex', 'session:' .. key, 'ex', 9000, 'fields', 1, 'token', key) end"""
    users = 0
    # A Cache's memory includes the server, which takes a third of it in a build for tests.
    while source.client.info()["used_memory"] < (megabytes << 20) * 0.55:
        call("eval", script, 0, users)
        users += 500
    call("function", "load", library("application"))
    target = create("Cache", "same", {"memory": f"{megabytes}Mi", "eviction": "NoEviction"})
    client = redis.from_url(url_of(target), protocol=2)
    empty = client.info()["used_memory"]
    writes = """sadd followers:# N, sort followers:# store sorted:#, fcall application 0
        , hsetex session:# px 50 fields 1 f# N, hsetex session:# ex 900 fields 1 g# N"""
    with writing(connect(source.url), writes.split(",")):
        job = Import(target, "--from", source.url)
        job.wait_for("not following")
    output = job.finish()
    estimate = int(output.split("will take about ")[1].split()[0]) << 20
    growth = client.info()["used_memory"] - empty
    in_valkey = source.client.info()["used_memory"]
    print(f"{in_valkey >> 20} MiB in Valkey, {growth >> 20} MiB in the Cache, estimated {estimate >> 20} MiB")
    assert growth < in_valkey and abs(estimate - growth) < growth / 10
    for read in "dbsize", "sort followers:1 desc", "fcall application 0", "hpexpiretime session:99 fields 1 token":
        assert connect(url_of(target)).execute_command(*read.split()) == call(*read.split()), read


def drained_queue(version=None):
    source = Server(version)
    # Random jobs, because DUMP compresses.
    source.client.rpush("jobs", *(os.urandom(200) for _ in range(25_000)))
    job = follow(source)
    before = source.client.info()["total_net_output_bytes"]
    target = connect(url_of())
    for _ in range(10):
        source.client.lrem("running", 1, source.client.lmove("jobs", "running", "right", "left"))
        eventually(lambda: target.llen("jobs") == source.client.llen("jobs"))
    assert source.client.info()["total_net_output_bytes"] - before < 2_000_000
    job.finish()
    assert_equal(contents(url_of()), contents(source.url))


def append_only_files(version=None):
    source = Server(version, "--appendonly", "yes")
    source.client.set("early", 1)
    source.client.bgrewriteaof()
    aof = source.directory / ("" if version == "redis6" else "appendonlydir")
    base = aof / ("appendonly.aof" if version == "redis6" else "appendonly.aof.2.base.rdb")
    eventually(lambda: base.exists() and b"early" in base.read_bytes())
    eventually(lambda: not source.client.info()["aof_rewrite_in_progress"])
    source.client.set("late", 1)
    renamed = folder() / "dump.rdb"
    renamed.write_bytes(base.read_bytes())
    files = [base, renamed, *aof.glob("*.2.incr.aof"), *aof.glob("*.manifest")]
    # A Valkey replica's base file is an ordinary snapshot.
    run("redis-cli", "-h", source.host, "--rdb", renamed.with_name("complete.rdb"))
    files.append(renamed.with_name("appendonly.aof.3.base.rdb"))
    files[-1].write_bytes(renamed.with_name("complete.rdb").read_bytes())
    for file in files + list(source.directory.glob("appendonlydir")):
        output = Import("demo", "--flush", "-f", file).output(1)
        assert "append-only file" in output and "redis-cli --rdb" in output, output
    output = Import("demo", "--flush", "-f", renamed.with_name("complete.rdb")).output()
    assert "verified 2 keys" in output, output


def user_without_sync():
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "users"}}
    secret["stringData"] = {"users.acl": "user default off\nuser app on >sesame ~* &* +@all -@admin"}
    run(*QUORATE, "apply", "-f", "-", input=json.dumps(secret))
    target = create("Cache", "restricted", {"acl": {"secretName": "users"}, "auth": {"anonymous": True}})
    source = Server(None)
    source.client.mset({"a": 1, "b": 2})
    assert "verified 2 keys" in Import(target, "--from", source.url, "--idle=0").output()
    source.client.set("b", "changed")
    Import(target, "--from", source.url, verb="compare").output(1)


def guarded_source(version=None):
    source = Server(version, "--repl-ping-replica-period", "1")
    source.client.set("kept", 1)
    source.client.config_set("min-replicas-to-write", 1)
    arguments = ["demo", "--flush", "--from", source.url]
    for more in [[], ["--dry-run"]]:
        assert "--count-as-replica" in Import(*arguments, *more).output(1)
    assert source.client.info()["sync_full"] == 0
    sentinel = source.client.pubsub()
    sentinel.subscribe("__sentinel__:hello")
    sentinel.get_message(timeout=60)
    output = Import(*arguments, "--count-as-replica", "--idle=0").output()
    assert "counts the import" in output and "SENTINEL RESET" in output, output

    replica = Server(version, "--replicaof", source.host, "6379", "--min-replicas-to-write", "1")
    eventually(lambda: replica.client.info()["master_link_status"] == "up")
    job = follow(replica)
    eventually(lambda: source.client.info()["min_slaves_good_slaves"] == 1)
    # The replica is silent because it is cut off, and lacks a write.
    source.client.config_set("min-replicas-to-write", 0)
    replica.client.config_set("masterauth", "wrong")
    source.client.config_set("requirepass", "sesame")
    source.client.client_kill_filter(_type="slave")
    source.client.set("late", 1)
    job.process.terminate()
    job.wait_for("waiting for a ping")
    replica.client.config_set("masterauth", "sesame")
    assert "verified 2 keys" in job.output()
    job = follow(replica)
    replica.client.replicaof("no", "one")
    assert "--count-as-replica" in job.output(1)


def restarted_source(version=None):
    """The source comes back with a few new keys, so the target has the only copy of the others."""
    for mode in [["--scan"], []]:
        source = Server(version)
        source.client.mset(dict.fromkeys(range(100), "old"))
        job = Import("demo", "--flush", "--from", source.url, *mode)
        job.wait_for("following")
        with job.paused():
            source.process.kill()
            source.process.wait()
            Server(version, host=source.host).client.set("new", 1)
        job.process.terminate()
        assert "has restarted" in job.output(1)
        assert connect(url_of()).dbsize() == 100


def scanned_replica(version=None):
    source = Server(version, "--repl-ping-replica-period", "1")
    source.client.set("kept", 1)
    replica = Server(version, "--replicaof", source.host, "6379")
    eventually(lambda: replica.client.info()["master_link_status"] == "up")
    job = Import("demo", "--flush", "--scan", "--from", replica.url)
    job.wait_for("not following")
    replica.client.config_set("masterauth", "wrong")
    source.client.config_set("requirepass", "sesame")
    source.client.client_kill_filter(_type="slave")
    source.client.set("late", 1)
    eventually(lambda: replica.client.info()["master_link_status"] == "down")
    assert "lost its primary" in compare("demo", "--from", replica.url, code=1)
    job.process.terminate()
    job.wait_for("waiting for a ping")
    replica.client.config_set("masterauth", "sesame")
    assert "verified 2 keys" in job.output()


def write_during_scan(version=None):
    """A write that the comparison cannot see, because it has already read the key."""
    source = Server(version)
    source.client.set("balance", "old")
    job = Import("demo", "--flush", "--scan", "--from", source.url)
    job.wait_for("not following")
    # While this write repeats, every comparison finds equal keys.
    with repeating(lambda: source.client.eval("redis.call('set', 'balance', 'old')", 0)):
        job.process.terminate()
        job.wait_for("which will be repeated: SET")
        with job.paused():
            source.client.set("late", 1)
    assert "verified 2 keys" in job.output()


def large_library(version=None):
    source = Server(version)
    source.client.function_load(library("large") + "\n--" + "x" * (5 << 20))
    for mode in [["--scan"], []]:
        assert "libraries do not fit" in Import("demo", "--dry-run", "--from", source.url, *mode).output(1)


def lag_and_restarts():
    source = Server("valkey", "--repl-backlog-size", "16384")
    source.client.hset("session", "user", "ada")
    source.client.expire("session", 8)
    job = follow(source)
    target = connect(url_of())
    with job.paused():
        source.client.hset("session", "cart", "3")
        assert source.client.persist("session")
        eventually(lambda: not target.exists("session"))
    eventually(lambda: target.hlen("session") == 2)
    with job.paused():
        source.client.client_kill_filter(_type="slave")
        source.client.delete("session")
        fill(source.client, [600])
    job.wait_for("following", 2)
    with writing(connect(source.url), ALL_WRITES):
        run("quorate", "delete", "pod", "demo-che-0")
        job.wait_for("following", 3)
        # Only the import's connections: this test's writer does not survive a cut.
        for client in source.client.client_list("normal"):
            if client["lib-name"] != "redis-py":
                source.client.client_kill_filter(_id=client["id"])
    job.finish()
    assert_equal(contents(url_of()), contents(source.url))
    job = follow(source)
    source.client.flushall()
    assert "has become empty" in job.output(1)
    assert connect(url_of()).dbsize() > 0


def refusals():
    source = Server("redis8")
    for command in ["set kept 1", "setrange huge 9000000 x", "vadd vectors values 1 1 a", "save"]:
        source.client.execute_command(*command.split())
    file = source.directory / "dump.rdb"
    target = connect(url_of())
    target.set("mine", 1)
    assert "--flush" in Import("demo", "-f", file).output(1)
    output = Import("demo", "--flush", "-f", file).output(1)
    assert '"huge"' in output and "vectorset" in output, output
    skipping = ["demo", "--flush", "--skip-unsupported", "-f"]
    Import(*skipping, file, "--dry-run").output()
    file.with_name("cut").write_bytes(file.read_bytes()[:-3])
    assert "truncated" in Import(*skipping, file.with_name("cut")).output(1)
    assert target.exists("mine")
    assert "skipped 2" in Import(*skipping, file).output()
    assert target.keys() == [b"kept"]
    source.client.delete("huge", "vectors")
    job = follow(source)
    source.client.execute_command("vadd", "h", "values", 1, 1, "a")
    assert "vectorset" in job.output(1)
    source.client.delete("h")
    job = follow(source)
    target.set("kept", 2)
    job.process.terminate()
    assert 'value (1)\n  "kept"' in job.output(1)
    source.client.replicaof(*url_of().removeprefix("redis://").split(":"))
    eventually(lambda: "aborted replication" in (source.directory / "log").read_text())


def tls_and_password():
    source = Server("valkey")
    cert, key = source.directory / "cert", source.directory / "key"
    request = f"""openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=a
        -addext subjectAltName=IP:{source.host} -addext basicConstraints=CA:FALSE"""
    run(*request.split(), "-out", cert, "-keyout", key)
    for command in [
        "config set tls-cert-file cert tls-key-file key tls-ca-cert-file cert tls-port 6380",
        ("acl setuser mover on >sesame ~* +psync +replconf +info +command +cluster|slots +select"
        " +dump +pttl +time +scan"),
    ]:
        source.client.execute_command(*command.split())
    arguments = ["demo", "--flush", "--from", f"rediss://{source.host}:6380", "--from-user=mover"]
    arguments += ["--from-ca", cert, "--from-cert", cert, "--from-key", key]
    assert "WRONGPASS" in Import(*arguments, password="wrong").output(1)
    with writing(connect(source.url), ALL_WRITES):
        job = Import(*arguments, "--idle=2", password="sesame")
        job.wait_for("following")
    job.output()
    assert_equal(contents(url_of()), contents(source.url))


def clusters():
    target = create("Cache", "sharded", {"mode": "Cluster", "shards": 4, "replicas": 0})
    nodes = [Server("valkey", "--cluster-enabled", "yes") for _ in range(6)]
    addresses = [f"{it.host}:6379" for it in nodes]
    run("redis-cli", "--cluster", "create", *addresses, "--cluster-replicas", "1", "--cluster-yes")
    eventually(lambda: all(it.client.cluster("info")["cluster_state"] == "ok" for it in nodes))
    client = redis.RedisCluster(nodes[0].host, 6379)
    fill(client, [1, 130])
    with writing(client, WRITES):
        job = follow(nodes[0], target)
        replica = next(it.client for it in nodes if it.client.role()[0] == b"slave")
        eventually(lambda: replica.info()["master_link_status"] == "up")
        replica.cluster("failover")
        job.wait_for("resumed")
    primaries = [it.url for it in nodes if it.client.role()[0] == b"master"]
    move = ["--cluster-from", "all", "--cluster-to", connect(primaries[0]).cluster("myid")]
    run(
        "redis-cli",
        "--cluster",
        "reshard",
        addresses[0],
        *move,
        "--cluster-slots",
        "200",
        "--cluster-yes",
    )
    job.wait_for("following", 2)
    with writing(client, WRITES):
        pass
    job.finish()
    expected = contents(*primaries, databases=[0])
    members = get(target, ".status.endpoints.client[*]").split()
    assert_equal(contents(*members, databases=[0]), expected)
    backup = folder()
    run("redis-cli", "--cluster", "backup", members[0].removeprefix("redis://"), backup)
    Import("demo", "--flush", *(f"--file={it}" for it in backup.glob("*.rdb"))).output()
    assert_equal(contents(url_of()), expected)


def geo_store():
    target = create("GeoStore", "geo", {"regions": [{"name": "eu", "replicationFactor": 1}]})
    source = Server("valkey")
    fill(source.client, [1, 130], streams=False)
    # No single reply can hold either of these.
    source.client.rpush("large-list", *(bytes([it]) * 500_000 for it in range(20)))
    source.client.hset("large-hash", mapping={it: b"x" * 500_000 for it in range(20)})
    with writing(connect(source.url), WRITES + STANDALONE_WRITES):
        job = follow(source, target)
        job.wait_for("lag")
    job.finish()
    url = f"redis:{url_of(target).split(':')[1]}:6379"
    for client in [source.client, connect(url)]:
        assert client.delete("large-list", "large-hash") == 2
    assert_equal(contents(url), contents(source.url))
    differences("valkey", target, url)


def tier_and_eviction():
    source = Server("valkey")
    source.client.eval("for i = 1, 600 do redis.call('setrange', i, 100000, i) end", 0)
    source.client.save()
    file = source.directory / "dump.rdb"
    small = create("Cache", "small", {"memory": "60Mi", "eviction": "S3Fifo"})
    refusal = Import(small, "-f", file, "--dry-run").output(1)
    assert "will take about 60 MiB" in refusal and "raise spec.memory to" in refusal, refusal
    tiered = create("Cache", "tiered", {"memory": "60Mi", "eviction": "S3Fifo", "tier": {"size": "256Mi"}})
    Import(tiered, "-f", file).output()
    assert_equal(contents(export(tiered, "valkey").url), contents(source.url))


def memory():
    source = Server("valkey")
    source.client.eval("for i = 1, 200000 do redis.call('setrange', i, 500, i) end", 0)
    target = create("Cache", "measured", {"persistence": {"enabled": False}})
    Import(target, "--from", source.url, "--idle=0").output()
    assert export(target, "valkey").client.dbsize() == 200000
    status = Path(f"/proc/{redis.from_url(url_of(target)).info()['process_id']}/status").read_text()
    peak, final = (int(status.split(it)[1].split()[0]) for it in ["VmHWM:", "VmRSS:"])
    print(f"RSS: {peak} KiB at the peak, {final} KiB at the end")
    assert peak < final * 1.1


for scenario in [
    round_trip,
    differences,
    without_psync,
    same_memory,
    drained_queue,
    append_only_files,
    user_without_sync,
    guarded_source,
    restarted_source,
    scanned_replica,
    write_during_scan,
    large_library,
    versions,
    lag_and_restarts,
    refusals,
    tls_and_password,
    clusters,
    geo_store,
    tier_and_eviction,
    memory,
]:
    if scenario.__name__ in sys.argv or len(sys.argv) == 1:
        with CLEANUP:
            scenario()
        print(f"{scenario.__name__}: passed", flush=True)
