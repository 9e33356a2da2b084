"""Scenarios of `quorate cache import` and `redis-cli --rdb`. Arguments select some by name."""

import sys
from pathlib import Path

import redis
from data import CACHE_WRITES, STANDALONE_WRITES, WRITES
from data import assert_equal, connect, contents, fill, writing
from harness import CLEANUP, Import, Server, create, eventually, export, folder, get, run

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
    assert "starting again" not in job.finish()
    expected = contents(source.url)
    assert_equal(contents(url_of()), expected)
    # Redis 6 cannot load the streams of later versions.
    back = export("cache/demo", "valkey" if version == "redis6" else version)
    assert_equal(contents(back.url), expected)
    for origin, destination in [(source.url, url_of()), (url_of(), back.url)]:
        connect(destination).flushdb()
        reader, writer = connect(origin), connect(destination)
        for key in reader.keys():
            writer.restore(key, max(reader.pttl(key), 0), reader.dump(key))
        assert_equal(contents(destination), expected)


def versions():
    for version in ["valkey", "redis8", "redis6"]:
        round_trip(version, (1, 5, 130, 1500))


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
        source.client.client_kill_filter(_type="normal")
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
    source.client.execute_command("hsetex", "h", "ex", 900, "fields", 1, "a", 1)
    assert "hash field expiry" in job.output(1)
    source.client.delete("h")
    job = follow(source)
    target.set("kept", 2)
    job.process.terminate()
    assert 'differs from the source in GET of "kept"' in job.output(1)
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
        "acl setuser mover on >sesame ~* +psync +replconf +info +command +cluster|slots +select"
        " +dump +pttl +time +randomkey",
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
    with writing(connect(source.url), WRITES + STANDALONE_WRITES):
        job = follow(source, target)
        job.wait_for("lag")
    job.finish()
    host = url_of(target).split(":")[1]
    assert_equal(contents(f"redis:{host}:6379"), contents(source.url))


def tier_and_eviction():
    source = Server("valkey")
    source.client.eval("for i = 1, 600 do redis.call('setrange', i, 100000, i) end", 0)
    source.client.save()
    file = source.directory / "dump.rdb"
    small = create("Cache", "small", {"memory": "60Mi"})
    assert "has evicted" in Import(small, "-f", file).output(1)
    tiered = create("Cache", "tiered", {"memory": "60Mi", "tier": {"size": "256Mi"}})
    Import(tiered, "-f", file).output()
    assert_equal(contents(export(tiered, "valkey").url), contents(source.url))


def memory():
    source = Server("valkey")
    source.client.eval("for i = 1, 200000 do redis.call('setrange', i, 500, i) end", 0)
    target = create("Cache", "measured", {})
    Import(target, "--from", source.url, "--idle=0").output()
    assert export(target, "valkey").client.dbsize() == 200000
    status = Path(f"/proc/{redis.from_url(url_of(target)).info()['process_id']}/status").read_text()
    peak, final = (int(status.split(it)[1].split()[0]) for it in ["VmHWM:", "VmRSS:"])
    print(f"RSS: {peak} KiB at the peak, {final} KiB at the end")
    assert peak < final * 1.1


for scenario in [
    round_trip,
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
