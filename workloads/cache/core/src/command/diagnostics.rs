//! Redis's `LATENCY` and `MONITOR` commands.

use super::{Call, Done, all};

/// The only latency event: there is no fork, fsync or other background work.
const EVENT: &[u8] = b"command";

pub(super) fn monitor(call: &mut Call<'_>) -> Done {
    call.services.monitors.insert(call.session.id);
    call.session.is_monitor = true;
    call.reply.ok();
    Ok(())
}

pub(super) fn latency(call: &mut Call<'_>) -> Done {
    let (word, names) = (call.arg(1).to_ascii_lowercase(), call.args.from(2));
    let is_named = names.is_empty() || names.iter().any(|name| name == EVENT);
    let (spikes, reply) = (&mut call.services.spikes, &mut call.reply);
    match (&word[..], names.len()) {
        (b"latest", 0) => {
            reply.array(spikes.history.len().min(1));
            if let Some(&(second, millis)) = spikes.history.back() {
                reply.array(4);
                reply.bulk(EVENT);
                for number in [second, millis, spikes.max_millis] {
                    reply.integer(number as i64);
                }
            }
        }
        (b"history", 1) if !is_named => reply.array(0),
        (b"history", 1) => {
            reply.array(spikes.history.len());
            for &(second, millis) in &spikes.history {
                reply.array(2);
                reply.integer(second as i64);
                reply.integer(millis as i64);
            }
        }
        (b"reset", _) => {
            reply.integer((is_named && !std::mem::take(spikes).history.is_empty()).into())
        }
        (b"histogram", _) => histogram(call),
        (b"help", 0) => call.help(&[
            "HISTOGRAM [<command> ...]",
            "HISTORY <event>",
            "LATEST",
            "RESET [<event> ...]",
        ])?,
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(())
}

fn histogram(call: &mut Call<'_>) {
    let (names, reply) = (call.args.from(2), &mut call.reply);
    let wanted = all()
        .iter()
        .zip(&call.services.stats.commands)
        .filter(|(command, counters)| {
            counters.nanos > 0
                && (names.is_empty()
                    || names
                        .iter()
                        .any(|name| name.eq_ignore_ascii_case(command.name.as_bytes())))
        });
    reply.map(wanted.clone().count());
    for (command, counters) in wanted {
        reply.bulk(command.name.as_bytes());
        reply.map(2);
        reply.bulk(b"calls");
        reply.integer(counters.histogram.iter().sum::<u64>() as i64);
        reply.bulk(b"histogram_usec");
        let buckets = counters
            .histogram
            .iter()
            .enumerate()
            .filter(|(_, count)| **count > 0);
        reply.map(buckets.clone().count());
        let mut total = 0;
        for (bucket, count) in buckets {
            total += count;
            reply.integer(1 << bucket);
            reply.integer(total as i64);
        }
    }
}
