//! Follows the guide for change data capture, with PostgreSQL and Debezium on Kafka Connect.

use anyhow::Result;
use quorate_testkit::maven_libraries;

use crate::local_host::LocalHost;
use crate::shell::cached;

#[test]
#[ignore = "needs Java, Maven and micromamba: make soak PART=clients/debezium"]
fn the_totals_equal_postgresqls_own_query() -> Result<()> {
    let postgres = cached(
        "postgresql-18",
        "micromamba create -qy -p $PWD/env --relocate-prefix ${PWD%.part}/env --override-channels \
         -c conda-forge postgresql=18",
    )?;
    let connect = maven_libraries("connect", "org.apache.kafka", &["connect-runtime"], "4.4.0")?;
    let logging = maven_libraries("slf4j", "org.slf4j", &["slf4j-simple"], "1.7.36")?;
    let connector = ["debezium-connector-postgres"];
    let debezium = maven_libraries("debezium", "io.debezium", &connector, "3.8.0.Final")?;
    let host = LocalHost::start_secure("StreamProcessor")?;
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let printed = host.sh(&format!(
        "PATH={}/env/bin:$PATH CLASSPATH='{}/*:{}/*' DEBEZIUM={} \
         timeout 900 bash {root}/tests/processes/stream_processor/cdc.sh {root}",
        postgres.display(),
        connect.display(),
        logging.display(),
        debezium.display(),
    ))?;
    println!("{printed}");
    Ok(())
}
