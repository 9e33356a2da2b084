//! Copies the members' logs to the report's folder while they are written, because Kubernetes
//! drops the log of a killed pod.

use std::fs::File;
use std::io::Write;
use std::ops::ControlFlow;
use std::path::PathBuf;

use jiff::Timestamp;
use quorate_resource_client::{Access, LogLine, LogOptions, Query};

use crate::output::warn;

pub(super) async fn follow(access: Access, since: Option<Timestamp>, folder: PathBuf) {
    let options = LogOptions {
        since,
        ..LogOptions::default()
    };
    let append = |line: LogLine| {
        let path = folder.join(format!("{}.log", line.pod));
        let file = File::options().create(true).append(true).open(&path);
        if let Err(error) = file.and_then(|mut file| file.write_all(&line.text)) {
            warn(&format!("cannot write {}: {error}", path.display()));
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    };
    let pods = Query::pods_of(access.resource());
    if let Err(error) = access.client().follow_logs(pods, &options, append).await {
        warn(&format!("the members' logs are incomplete: {error}"));
    }
}
