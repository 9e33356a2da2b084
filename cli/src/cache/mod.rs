//! `quorate cache import`: copies an RDB file or a running Redis into a Cache or a GeoStore.
//! `quorate cache compare` runs only its last phase.

mod args;
mod destination;
mod input;

use std::io::Write;
use std::time::Duration;

use quorate_kind_clients::table::printable;
use quorate_redis_import::{ImportOptions, Reporter, compare, import};
use quorate_resource_client::ResourceClient;

use self::args::CacheCommand;
pub(crate) use self::args::RedisArgs;
use self::destination::destination;
use self::input::input;
use crate::tally::shorten;

const REPORTER: Reporter = Reporter::new(say, crate::warn);

pub(crate) async fn cache(client: &ResourceClient, args: RedisArgs) -> anyhow::Result<()> {
    match args.command {
        CacheCommand::Import(args) => {
            let input = input(&args.common, REPORTER)?;
            let destination = destination(client, &args.common).await?;
            let options = ImportOptions {
                skip_unsupported: args.common.skip_unsupported,
                idle: args.idle.map(Duration::from_secs),
                count_as_replica: args.count_as_replica,
                scan: args.scan,
                flush: args.flush,
                dry_run: args.dry_run,
                is_cutover_requested: crate::cutover_signal::has_arrived,
            };
            import(input, &destination, &options, REPORTER).await
        }
        CacheCommand::Compare(args) => {
            let input = input(&args, REPORTER)?;
            let destination = destination(client, &args).await?;
            compare(input, &destination, args.skip_unsupported, REPORTER).await
        }
    }
}

fn say(line: &str) {
    let _ = writeln!(std::io::stderr(), "{}", printable(&shorten(line)));
}
