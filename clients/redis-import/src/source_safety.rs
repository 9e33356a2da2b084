//! Keeps an import from weakening its source, which takes it for a replica.
//!
//! `min-replicas-to-write` counts every online replica whose last acknowledgement is recent, whatever
//! its offset (`refreshGoodSlavesCount` in Redis). Coming online counts as an acknowledgement, and a
//! `PSYNC` replica that sends no more is dropped after `repl-timeout`. So no follower of a primary
//! can avoid being counted. A follower of one of its replicas is not.

use anyhow::{Result, ensure};
use quorate_net_client::redis::Reply;
use quorate_resp::Request;

use crate::progress::Reporter;
use crate::session::Session;

/// Here and below, `info` is the reply to `INFO replication`.
pub(crate) fn is_primary(info: &Reply) -> bool {
    info.text().lines().any(|line| line == "role:master")
}

/// The field is present only while the setting is in effect. A replica has it too, but ignores it.
fn counts_replicas(info: &Reply) -> bool {
    is_primary(info) && info.field("min_slaves_good_slaves").is_some()
}

/// Fails if following this server would weaken it without the user's consent.
pub(crate) fn check(info: &Reply, may_count_as_replica: bool) -> Result<()> {
    ensure!(
        may_count_as_replica || !counts_replicas(info),
        "a primary with min-replicas-to-write counts the import as a replica, and could accept writes that no real replica gets: name one of its replicas in --from (except in a cluster), use --file, or pass --count-as-replica"
    );
    Ok(())
}

/// Also warns of the effects that the import will have on the server.
pub(crate) async fn check_before_sync(
    server: &mut Session,
    name: &str,
    may_count_as_replica: bool,
    reporter: Reporter,
) -> Result<()> {
    let info = server.call("INFO replication").await?;
    check(&info, may_count_as_replica)?;
    if counts_replicas(&info) {
        reporter.warn(&format!(
            "{name} counts the import towards min-replicas-to-write: raise that setting by 1 while the import follows"
        ));
    }
    // Sentinels subscribe to this channel. A user without the permission only misses the warning.
    let hello = Request::of(["PUBSUB", "NUMSUB", "__sentinel__:hello"]);
    let subscribers = server.request(&hello).await?;
    if is_primary(&info)
        && subscribers
            .items()
            .last()
            .is_some_and(|it| it.text() != "0")
    {
        reporter.warn(&format!(
            "the Sentinels of {name} will record the import as a replica on port 0: run SENTINEL RESET on each of them afterwards"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_primary_that_counts_its_replicas_needs_consent() {
        for (fields, needs_consent) in [
            ("role:master connected_slaves:0", false),
            ("role:master min_slaves_good_slaves:0", true),
            ("role:master min_slaves_good_slaves:2", true),
            ("role:slave master_host:a min_slaves_good_slaves:0", false),
        ] {
            let info = Reply::Scalar(fields.replace(' ', "\r\n").into());
            assert_eq!(check(&info, false).is_err(), needs_consent, "{fields}");
            assert!(check(&info, true).is_ok());
        }
    }
}
