//! `quorate demo`: lists or runs the demos.

use quorate_kind_clients::table::lines;

use crate::args::DemoArgs;
use crate::output::print;
use crate::up::images;

pub(crate) async fn demo(args: DemoArgs) -> anyhow::Result<()> {
    match (args.kind, args.name) {
        (Some(kind), Some(name)) => {
            quorate_demos::run(&kind, &name, images(Vec::new())?, args.brief).await
        }
        (kind, _) => print(&lines(&quorate_demos::list(kind.as_deref())?)),
    }
}
