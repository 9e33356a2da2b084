//! Redis server commands: `COMMAND`, `CONFIG`, `MEMORY`, `SLOWLOG` and `TIME`.

use quorate_resp::{Reply, glob};

use super::{Call, Command, CommandError, Done, Flags, Keys, Stop, all, find};
use crate::acl::CATEGORIES;
use crate::config::{ConfigError, MAX_CLIENTS};
use crate::eviction::Eviction;

pub(super) fn command(call: &mut Call<'_>) -> Done {
    if call.args.len() == 1 {
        call.reply.array(all().len());
        all()
            .iter()
            .for_each(|command| describe(command, &mut call.reply));
        return Ok(());
    }
    let word = call.arg(1).to_ascii_lowercase();
    let names = call.args.from(2);
    match &word[..] {
        b"count" if names.is_empty() => call.reply.integer(all().len() as i64),
        b"list" if names.is_empty() => {
            call.reply.array(all().len());
            all()
                .iter()
                .for_each(|command| call.reply.bulk(command.name.as_bytes()));
        }
        b"info" if names.is_empty() => {
            call.reply.array(all().len());
            all()
                .iter()
                .for_each(|command| describe(command, &mut call.reply));
        }
        b"info" => {
            call.reply.array(names.len());
            for name in names.iter() {
                match find(name) {
                    Some(command) => describe(command, &mut call.reply),
                    None => call.reply.null(),
                }
            }
        }
        b"docs" => {
            let requested: Vec<_> = match names.is_empty() {
                true => all().iter().collect(),
                false => names.iter().filter_map(find).collect(),
            };
            call.reply.map(requested.len());
            requested
                .iter()
                .for_each(|command| document(command, &mut call.reply));
        }
        b"getkeys" if !names.is_empty() => get_keys(call)?,
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(())
}

/// Writes one entry of `COMMAND INFO` in the Redis 7 format.
fn describe(command: &Command, reply: &mut Reply<'_>) {
    reply.array(10);
    reply.bulk(command.name.as_bytes());
    reply.integer(command.arity.into());
    let mut flags = command.flags.names();
    flags.extend(command.keys.are_movable().then_some("movablekeys"));
    reply.set(flags.len());
    flags.iter().for_each(|flag| reply.simple(flag));
    reply.integer(command.keys.first.into());
    reply.integer(command.keys.last.into());
    reply.integer(command.keys.step.into());
    let categories = CATEGORIES
        .iter()
        .filter(|category| command.is_in(category, b""));
    reply.set(categories.clone().count());
    categories.for_each(|category| reply.simple(&format!("@{category}")));
    // Tips, key specifications and subcommands.
    (0..3).for_each(|_| reply.array(0));
}

fn document(command: &Command, reply: &mut Reply<'_>) {
    reply.bulk(command.name.as_bytes());
    reply.map(3);
    reply.bulk(b"summary");
    reply.bulk(command.summary.as_bytes());
    reply.bulk(b"since");
    reply.bulk(b"1.0.0");
    reply.bulk(b"group");
    reply.bulk(command.group.as_bytes());
}

fn get_keys(call: &mut Call<'_>) -> Done {
    let requested = call.args.from(2);
    let command = find(call.arg(2)).ok_or(CommandError::other("Invalid command specified"))?;
    if command.keys == Keys::NONE {
        return Err(CommandError::other("The command has no key arguments").into());
    }
    if !command.accepts_arity(requested.len()) {
        return Err(
            CommandError::other("Invalid number of arguments specified for command").into(),
        );
    }
    call.reply.array(command.keys(requested).count());
    command.keys(requested).for_each(|key| call.reply.bulk(key));
    Ok(())
}

pub(super) fn config(call: &mut Call<'_>) -> Done {
    let word = call.arg(1).to_ascii_lowercase();
    match (&word[..], call.args.len()) {
        (b"get", 3..) => get_config(call),
        (b"set", 4..) if call.args.len().is_multiple_of(2) => set_config(call)?,
        (b"get" | b"set", _) => return Err(CommandError::Arity(call.command.name).into()),
        (b"resetstat", 2) => {
            call.keyspace.statistics = Default::default();
            call.services.stats = Default::default();
            call.reply.ok();
        }
        (b"rewrite", 2) => {
            return Err(CommandError::other("The server is running without a config file").into());
        }
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(())
}

fn get_config(call: &mut Call<'_>) {
    let own = [
        ("maxmemory", call.keyspace.memory_usage().budget.to_string()),
        ("maxmemory-policy", call.keyspace.eviction().to_string()),
    ];
    let kept = call
        .config
        .iter()
        .map(|(name, value)| (name, value.to_owned()));
    let patterns = call.args.from(2);
    let is_wanted = |name: &str| {
        patterns
            .iter()
            .any(|pattern| glob::matches(&pattern.to_ascii_lowercase(), name.as_bytes()))
    };
    let found: Vec<_> = own
        .into_iter()
        .chain(kept)
        .filter(|(name, _)| is_wanted(name))
        .collect();
    call.reply.map(found.len());
    for (name, value) in found {
        call.reply.bulk(name.as_bytes());
        call.reply.bulk(value.as_bytes());
    }
}

fn set_config(call: &mut Call<'_>) -> Done {
    for at in (2..call.args.len()).step_by(2) {
        let name = String::from_utf8_lossy(call.arg(at)).into_owned();
        let value = String::from_utf8_lossy(call.arg(at + 1)).into_owned();
        let config_error = |cause: &str| {
            CommandError::other(format!(
                "CONFIG SET failed (possibly related to argument '{name}') - {cause}"
            ))
        };
        match &name.to_ascii_lowercase()[..] {
            "maxmemory" => {
                let bytes =
                    bytes(&value).ok_or_else(|| config_error("argument must be a memory value"))?;
                // In Redis 0 means no limit. Here it means the configured memory.
                if !call
                    .keyspace
                    .set_maxmemory(Some(bytes).filter(|bytes| *bytes > 0))
                {
                    return Err(config_error("the cache was given less memory than that").into());
                }
            }
            "maxmemory-policy" => {
                let names = Vec::from_iter(Eviction::names().map(|(_, name)| name)).join(", ");
                let eviction = match &value.to_ascii_lowercase()[..] {
                    "allkeys-lru" => Ok(Eviction::Lru),
                    "allkeys-lfu" => Ok(Eviction::Lfu),
                    name => name.parse(),
                };
                call.keyspace.set_eviction(eviction.map_err(|()| {
                    config_error(&format!(
                        "argument must be one of: {names}, allkeys-lru, allkeys-lfu"
                    ))
                })?);
            }
            "hot-key-requests" if value.parse::<u32>().is_err() => {
                return Err(config_error("argument must be a number of requests a second").into());
            }
            MAX_CLIENTS => {
                return Err(config_error(
                    "can't set immutable config: it is set by limits.maxClients",
                )
                .into());
            }
            other => match call.config.try_set(other, &value) {
                Ok(()) => call.slow_log.configure(call.config),
                Err(ConfigError::Invalid(reason)) => return Err(config_error(&reason).into()),
                Err(ConfigError::Unknown) => {
                    return Err(CommandError::other(format!(
                        "Unknown option or number of arguments for CONFIG SET - '{name}'"
                    ))
                    .into());
                }
            },
        }
    }
    call.reply.ok();
    Ok(())
}

/// Parses a size in the syntax of redis.conf, such as `100mb`.
fn bytes(text: &str) -> Option<u64> {
    let text = text.to_ascii_lowercase();
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let unit: u64 = match &text[digits.len()..] {
        "" | "b" => 1,
        "k" => 1000,
        "kb" => 1 << 10,
        "m" => 1_000_000,
        "mb" => 1 << 20,
        "g" => 1_000_000_000,
        "gb" => 1 << 30,
        _ => return None,
    };
    digits.parse::<u64>().ok()?.checked_mul(unit)
}

pub(super) fn memory(call: &mut Call<'_>) -> Done {
    if call.arg_is(1, "help") {
        return call.help(&[
            "STATS",
            "    The memory used by this member.",
            "USAGE <key> [SAMPLES <count>]",
            "    The memory used by a key and its value, in bytes.",
        ]);
    }
    if call.arg_is(1, "stats") && call.args.len() == 2 {
        let used_bytes = call.keyspace.memory_usage().used();
        call.services.record_memory(used_bytes);
        // Only the server knows the resident set size.
        return Err(Stop::Server(call.command));
    }
    if !call.arg_is(1, "usage") || call.args.len() < 3 {
        return Err(call.unknown_subcommand());
    }
    match call.args.len() {
        3 => {}
        5 if call.arg_is(3, "samples") => {
            call.integer(4)?;
        }
        _ => return Err(CommandError::Syntax.into()),
    }
    match call.keyspace.lookup_metadata(&call.key(2)) {
        Some(addr) => {
            let bytes = call.keyspace.bytes(addr);
            call.reply.integer(bytes as i64);
        }
        None => call.reply.null(),
    }
    Ok(())
}

pub(super) fn slowlog(call: &mut Call<'_>) -> Done {
    let word = call.arg(1).to_ascii_lowercase();
    match (&word[..], call.args.len()) {
        (b"len", 2) => call.reply.integer(call.slow_log.len() as i64),
        (b"reset", 2) => {
            call.slow_log.clear();
            call.reply.ok();
        }
        (b"get", 2) => call.slow_log.write_reply(10, &mut call.reply),
        (b"get", 3) => {
            let count = call.integer(2)?;
            if count < -1 {
                return Err(
                    CommandError::other("count should be greater than or equal to -1").into(),
                );
            }
            call.slow_log.write_reply(
                usize::try_from(count).unwrap_or(usize::MAX),
                &mut call.reply,
            );
        }
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(())
}

pub(super) fn time(call: &mut Call<'_>) -> Done {
    call.reply.array(2);
    call.reply.text(call.keyspace.now / 1000);
    call.reply.text(call.keyspace.now % 1000 * 1000);
    Ok(())
}

impl Flags {
    /// The flag names in `COMMAND INFO`.
    fn names(self) -> Vec<&'static str> {
        let known = [
            (Self::WRITE, "write"),
            (Self::READ, "readonly"),
            (Self::DENY_OOM, "denyoom"),
            (Self::PUBSUB, "pubsub"),
            (Self::NO_SCRIPT, "noscript"),
            (Self::BLOCKING, "blocking"),
            (Self::FAST, "fast"),
            (Self::NO_AUTH, "no_auth"),
            (Self::NO_MULTI, "no_multi"),
        ];
        known
            .into_iter()
            .filter(|(flag, _)| self.has(*flag))
            .map(|(_, name)| name)
            .collect()
    }
}
