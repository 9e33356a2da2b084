//! Executes one Redis request in the Cache server: checks size limits and the primary's lease, then runs the command or redirects
//! the client.

use quorate_cache_core::cluster::member::{AdmitError, Barrier, Route};
use quorate_cache_core::command::{self, Command};
use quorate_cache_core::{Block, Millis, Outcome, Session, Wait};
use quorate_resp::Args;

use super::clients::Client;
use super::server::Server;
use super::{info, server_commands};

/// The command that runs a queued transaction.
const EXEC: &str = "exec";

/// What the connection must do after a request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Executed {
    /// Close the connection.
    pub closes: bool,
    /// The condition for sending the reply.
    pub barrier: Barrier,
    /// Whether it wrote, so that its barrier supersedes earlier ones.
    pub wrote: bool,
    /// Block this and later requests until enough replicas have the client's writes.
    pub wait: Option<Wait>,
    /// Block them until the request finds an element.
    pub block: Option<Block>,
    /// The request has not run, because it needs the tier or an origin.
    pub needs_io: bool,
}

/// Executes a request of `length` bytes.
pub fn execute(
    server: &mut Server,
    client: &Client,
    session: &mut Session,
    args: Args<'_>,
    length: usize,
    now: Millis,
) -> Executed {
    // Cross-protocol scripting: a web page can make a browser send HTTP here, with commands in the body. Redis does the same.
    if args.get(0).is_some_and(looks_like_http) {
        return Executed {
            closes: true,
            ..Executed::default()
        };
    }
    let start = server.output.len();
    let mut executed = Executed::default();
    let mut overflows = false;
    // The engine applies CLIENT REPLY to its own replies.
    let mut is_silent = session.is_silent();
    let needs_check = length > server.limits.key || server.driver.is_some();
    let command = args
        .get(0)
        .filter(|_| needs_check)
        .and_then(command::find)
        .map(|command| (command, is_for_keys(command, args)));
    if !command.is_some_and(|command| reject(server, session, command, args)) {
        if let (Some(driver), Some((Command { name: EXEC, .. }, _))) = (&server.driver, command) {
            session.replicas = driver
                .count_acked_replicas(client.last_write.get())
                .unwrap_or(0);
        }
        let runs_info = session.has_queued_info()
            && args
                .get(0)
                .is_some_and(|name| name.eq_ignore_ascii_case(EXEC.as_bytes()));
        if runs_info {
            let sections = info::server_sections(server, now);
            server.engine.set_server_info(sections);
        }
        let outcome = server
            .engine
            .execute(session, args, now, &mut server.output);
        if runs_info {
            // A later script must not see stale values.
            server.engine.set_server_info(Vec::new());
        }
        match outcome {
            Outcome::Done => is_silent = false,
            Outcome::Close => (executed.closes, is_silent) = (true, false),
            Outcome::Overflow => overflows = true,
            Outcome::Redirect { slot } => redirect(server, session, slot),
            Outcome::Server(command) => {
                server_commands::execute(server, command, client, session, args, now)
            }
            Outcome::Wait(wait) => executed.wait = Some(wait),
            Outcome::Blocked(block) => executed.block = Some(block),
            Outcome::NeedsIo => executed.needs_io = true,
        }
        let (barrier, wrote) = server.on_executed(now);
        executed.wrote = wrote;
        if wrote {
            client.last_write.set(barrier);
        }
        // Commands without keys, such as CLUSTER INFO, need no lease.
        if wrote || command.is_some_and(|(_, for_keys)| for_keys) {
            executed.barrier = barrier;
        }
    }
    if is_silent {
        server.output.truncate(start);
    }
    let cause = server.engine.take_refusal();
    if server.output.get(start) == Some(&b'-') {
        server
            .metrics
            .count_error_with(cause, &server.output[start..]);
    }
    if executed.wrote {
        // The backlog has grown.
        server.report_growth();
    }
    if overflows || server.output.len() - start > server.limits.output {
        server.output.truncate(start);
        server.metrics.overflowed.inc();
        executed.closes = true;
    }
    executed
}

/// Whether a request has to wait: for slow replicas or a slow disk, for the end of a failover, or after a stall.
#[inline]
pub fn must_wait(server: &Server, args: Args<'_>) -> bool {
    let Some(driver) = server
        .driver
        .as_ref()
        .filter(|driver| driver.pauses_writes())
    else {
        return server.persistence_pauses_writes()
            && args
                .get(0)
                .and_then(command::find)
                .is_some_and(|it| may_write(it, args));
    };
    let command = args.get(0).and_then(command::find);
    driver.pauses_all()
        || command.is_some_and(|it| {
            may_write(it, args)
                || it.is_script()
                || is_for_keys(it, args) && driver.pauses_reads()
                || it.name == "cluster" && driver.awaits_first_map()
        })
}

fn looks_like_http(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"POST") || name.eq_ignore_ascii_case(b"Host:")
}

/// Replies with an error and returns true if a key is too long, or if the primary cannot acknowledge the request now.
fn reject(
    server: &mut Server,
    session: &mut Session,
    (command, is_for_keys): (&Command, bool),
    args: Args<'_>,
) -> bool {
    let limit = server.limits.key;
    let longest = command.keys(args).map(<[u8]>::len).max().unwrap_or(0);
    if longest > limit {
        let message =
            format!("ERR a key of {longest} bytes is longer than limits.maxKeyBytes ({limit})");
        server.reply(session).error(message);
        session.abort_transaction();
        return true;
    }
    let runs = !session.is_in_transaction() || command.name == EXEC;
    let needs_check = is_for_keys && runs && !server.needs_auth(session);
    let driver = server.driver.as_ref().filter(|_| needs_check);
    let Some(error) = driver.and_then(|driver| {
        driver
            .admits(command.writes(args) || session.has_queued_writes())
            .err()
    }) else {
        return false;
    };
    if command.name == EXEC {
        session.discard();
    }
    if error == AdmitError::NoLease && !server.engine.is_sharded() {
        // Clients without cluster support retry after LOADING, and do not know CLUSTERDOWN.
        server
            .reply(session)
            .error("LOADING The primary has no lease");
    } else {
        server.reply(session).error(error);
    }
    true
}

fn is_for_keys(command: &Command, args: Args<'_>) -> bool {
    may_write(command, args) || command.is_script() || command.keys(args).next().is_some()
}

/// EXEC counts as a write, because its queued commands may write.
fn may_write(command: &Command, args: Args<'_>) -> bool {
    command.writes(args) || command.name == EXEC
}

fn redirect(server: &mut Server, session: &Session, slot: u16) {
    if !server.engine.follows_redirects(session) {
        let driver = server.driver.as_ref();
        let message = if driver.is_some_and(|it| it.node().is_complete()) {
            "READONLY Only the primary reads from the tier or an origin"
        } else {
            "LOADING This member is copying the keys from the primary"
        };
        return server.reply(session).error(message);
    }
    let route = server.driver.as_ref().map(|driver| driver.route(slot));
    let message = match route {
        Some(Route::Moved(endpoint)) => {
            format!("MOVED {slot} {}:{}", endpoint.host, endpoint.client)
        }
        Some(Route::TryAgain) => "TRYAGAIN The slot is being migrated".to_owned(),
        _ => format!("CLUSTERDOWN Hash slot {slot} not served"),
    };
    server.reply(session).error(message);
}
