//! Runs the job queues RQ and BullMQ, unmodified, against a Cache and against Redis.

use anyhow::{Context, Result};

use super::reference::Redis;
use super::{Mode, start_cache};
use crate::cache::FOLDER;
use crate::shell::{cached, run};
use crate::test_lock::lock_machine;

const INSTALL: &str = "
python3 -m pip install -q --target python redis==8.2.1 rq==3.1.0
npm install --silent --prefix . bullmq@6.9.14 ioredis@6.2.0
";

#[test]
#[ignore = "the libraries must be fetched: make soak PART=clients/redis"]
fn rq_and_bullmq_behave_as_on_redis() -> Result<()> {
    let _lock = lock_machine();
    let (folder, sources) = (
        cached("redis-queues-3", INSTALL)?,
        format!("{FOLDER}/suites/applications"),
    );
    let bullmq = format!("NODE_PATH=node_modules timeout 90 node {sources}/bullmq.js");
    let rq = format!(
        "PYTHONPATH=python:{sources} timeout 90 python3 -B -c 'import rq_jobs; rq_jobs.main()'"
    );
    // RQ does not support Redis Cluster.
    for (mode, command) in [
        (Mode::Standalone, format!("{rq} && {bullmq}")),
        (Mode::Cluster, format!("{bullmq} cluster")),
    ] {
        let (redis, (_cache, ours)) = (Redis::start(mode)?, start_cache(mode)?);
        for (server, address) in [("Redis", redis.address()), ("the Cache", &ours)] {
            let printed = run(&folder, &command, &[("URL", &format!("redis://{address}"))])
                .context(server)?;
            print!("{server}:\n{printed}");
        }
    }
    Ok(())
}
