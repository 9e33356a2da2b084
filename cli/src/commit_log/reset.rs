//! `quorate kafka reset-offsets`. Its flags are those of `kafka-consumer-groups.sh`.

use std::time::Duration;

use anyhow::Result;
use clap::Args;
use jiff::Timestamp;
use quorate_kind_clients::commit_log::client::Client;
use quorate_kind_clients::commit_log::offset_reset::{self, ResetTarget, TopicSelection};
use quorate_kind_clients::table::lines;

use super::show::row;
use crate::output::{print, print_line};

#[derive(Debug, Args)]
pub(crate) struct ResetArgs {
    /// The consumer group. Its consumers must be stopped.
    group: String,
    /// TOPIC, or TOPIC:0,2 for some partitions; repeatable. [default: all with a committed offset]
    #[arg(long)]
    topic: Vec<TopicSelection>,
    #[command(flatten)]
    target: TargetArgs,
    /// Commits the new offsets. Without it, they are only shown.
    #[arg(long)]
    execute: bool,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct TargetArgs {
    /// To the oldest record.
    #[arg(long)]
    to_earliest: bool,
    /// To the end of the log.
    #[arg(long)]
    to_latest: bool,
    /// To this offset.
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    to_offset: Option<i64>,
    /// To the first record at or after this time, such as 2026-05-01T12:00:00Z.
    #[arg(long, value_name = "TIME")]
    to_datetime: Option<Timestamp>,
    /// To the first record that is at most this old, such as 2h.
    #[arg(long, value_name = "DURATION", value_parser = crate::units::age)]
    by_duration: Option<Duration>,
    /// Forward by this many offsets, or back if it is negative.
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    shift_by: Option<i64>,
}

impl TargetArgs {
    fn target(&self) -> ResetTarget {
        let time = self.by_duration.map(|age| Timestamp::now() - age);
        let targets = [
            self.to_earliest.then_some(ResetTarget::Earliest),
            self.to_latest.then_some(ResetTarget::Latest),
            self.to_offset.map(ResetTarget::Offset),
            self.shift_by.map(ResetTarget::Shift),
            self.to_datetime.or(time).map(ResetTarget::Time),
        ];
        targets
            .into_iter()
            .flatten()
            .next()
            .expect("clap requires one")
    }
}

pub fn reset(client: &mut Client, args: &ResetArgs) -> Result<()> {
    let group = &args.group;
    let target = args.target.target();
    let changes = client.retry(|client| offset_reset::plan(client, group, &args.topic, target))?;
    let mut rows = vec![row([
        "TOPIC",
        "PARTITION",
        "CURRENT",
        "NEW",
        "NEW LAG",
        "EFFECT",
    ])];
    for change in &changes {
        let (topic, index) = &change.partition;
        rows.push(vec![
            topic.clone(),
            index.to_string(),
            change.current.map_or_else(String::new, |it| it.to_string()),
            change.new.to_string(),
            change.lag.to_string(),
            change.effect(),
        ]);
    }
    print(&lines(&rows))?;
    if args.execute {
        // The plan is not made again, so a retry cannot shift twice.
        client.retry(|client| offset_reset::apply(client, group, &changes))?;
        print_line(format!("offsets of group {group} reset"));
    } else {
        eprintln!("Nothing was changed. Add --execute to commit these offsets.");
    }
    Ok(())
}
