//! `BGSAVE`, `BGREWRITEAOF`, `LASTSAVE` and the persistence section of `INFO`.

use quorate_cache_core::Session;
use quorate_cache_core::aof::LogBuffer;
use quorate_resp::Args;

use super::server::Server;
use super::snapshot_state::Phase;

/// `BGSAVE [SCHEDULE]`.
pub fn bgsave(server: &mut Server, session: &Session, args: Args<'_>) {
    if args.len() > 2
        || args
            .get(1)
            .is_some_and(|word| !word.eq_ignore_ascii_case(b"schedule"))
    {
        return server.reply(session).error("ERR syntax error");
    }
    request_snapshot(server, session, "Background saving started");
}

pub fn bgrewriteaof(server: &mut Server, session: &Session) {
    request_snapshot(
        server,
        session,
        "Background append only file rewriting started",
    );
}

fn request_snapshot(server: &mut Server, session: &Session, started: &str) {
    let saves = &mut server.snapshots.saves;
    let error = match server.snapshots.phase {
        Phase::Disabled => "ERR this Cache has no persistence; set spec.persistence",
        Phase::Loading => "LOADING The member is loading the dataset in memory",
        _ if saves.is_in_progress() => "ERR Background save already in progress",
        _ => {
            saves.is_requested = true;
            return server.reply(session).simple(started);
        }
    };
    server.reply(session).error(error);
}

pub fn lastsave(server: &mut Server, session: &Session) {
    let seconds = last_save_seconds(server);
    server.reply(session).integer(seconds.cast_signed());
}

/// As in Redis, it is the start of the process until a snapshot has succeeded.
fn last_save_seconds(server: &Server) -> u64 {
    server
        .snapshots
        .saves
        .last_success
        .unwrap_or(server.started_at)
        / 1000
}

pub fn info(server: &Server) -> Vec<(String, String)> {
    let saves = &server.snapshots.saves;
    let log = server.snapshots.log.as_ref();
    let flag = |is_set: bool| u8::from(is_set).to_string();
    let status = |has_failed: bool| if has_failed { "err" } else { "ok" }.to_owned();
    let seconds = |seconds: Option<u64>| seconds.map_or(-1, u64::cast_signed).to_string();
    let mut fields = vec![
        (
            "loading",
            flag(matches!(server.snapshots.phase, Phase::Loading)),
        ),
        ("rdb_bgsave_in_progress", flag(saves.is_in_progress())),
        ("rdb_last_save_time", last_save_seconds(server).to_string()),
        ("rdb_last_bgsave_status", status(saves.has_failed)),
        (
            "rdb_last_bgsave_time_sec",
            seconds(saves.last_duration.map(|it| it.as_secs())),
        ),
        (
            "rdb_current_bgsave_time_sec",
            seconds(saves.running_since.map(|it| it.elapsed().as_secs())),
        ),
        ("rdb_saves", saves.count.to_string()),
        ("aof_enabled", flag(log.is_some())),
        (
            "aof_rewrite_in_progress",
            flag(log.is_some() && saves.is_in_progress()),
        ),
        (
            "aof_last_bgrewrite_status",
            status(log.is_some() && saves.has_failed),
        ),
        (
            "aof_last_write_status",
            status(log.is_some_and(|log| log.failure().is_some())),
        ),
    ];
    if let Some(log) = log {
        let buffered = server.engine.log().map_or(0, LogBuffer::bytes);
        fields.push(("aof_current_size", log.status.borrow().bytes.to_string()));
        fields.push(("aof_buffer_length", buffered.to_string()));
    }
    fields
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}
