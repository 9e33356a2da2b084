//! The state of a client connection, and the commands that concern only it: `HELLO`, `AUTH`, `PING`, `QUIT`, and those that
//! clients send when they connect.

use std::sync::Arc;

use crate::args::Args;
use crate::reply::{Reply, Version};

/// The text of an error reply.
type ErrorReply = &'static str;

const NO_AUTH: ErrorReply = "NOAUTH Authentication required. Send the password of the resource's binding, or use `quorate connect`";

/// Whether a password is valid for the default user. `None` stands for a client without `AUTH`.
pub type PasswordCheck = Arc<dyn Fn(Option<&[u8]>) -> bool + Send + Sync>;

/// What `HELLO` reports about the server.
#[derive(Clone, Copy, Debug)]
pub struct ServerInfo {
    /// The program's name.
    pub name: &'static str,
    pub version: &'static str,
}

/// A connection's authentication and protocol version.
pub struct Connection {
    server: ServerInfo,
    password: Option<PasswordCheck>,
    /// True after `AUTH`, or if no password is set.
    is_authenticated: bool,
    version: Version,
    /// The client ID. With one, `HELLO` also reports the `id`, `role` and `modules` that some clients require.
    pub id: Option<i64>,
    /// The name from `HELLO ... SETNAME` or `CLIENT SETNAME`.
    pub name: Vec<u8>,
    /// Whether the connection closes after the pending replies.
    pub is_closing: bool,
}

impl Connection {
    /// The state of a new connection. With a password, it must authenticate first.
    pub fn new(server: ServerInfo, password: Option<PasswordCheck>) -> Self {
        Self {
            server,
            is_authenticated: password.is_none(),
            password,
            version: Version::default(),
            id: None,
            name: Vec::new(),
            is_closing: false,
        }
    }

    /// Whether the client may run the server's own commands.
    pub fn is_authenticated(&self) -> bool {
        self.is_authenticated
            || self
                .password
                .as_deref()
                .is_some_and(|accepts| accepts(None))
    }

    /// A reply writer for this connection's protocol version.
    pub fn reply<'a>(&self, output: &'a mut Vec<u8>) -> Reply<'a> {
        Reply::new(output, self.version)
    }

    /// Executes a connection command. Before authentication it refuses all others. Returns false, and writes nothing, if the
    /// command is unknown.
    ///
    /// `CLIENT`, `SELECT`, `COMMAND` and `CONFIG` get an empty success, so that clients can connect. A server for which their
    /// arguments matter handles them first.
    #[must_use]
    pub fn execute(&mut self, args: Args<'_>, output: &mut Vec<u8>) -> bool {
        let Some(name) = args.get(0) else {
            return true;
        };
        let is = |word: &str| name.eq_ignore_ascii_case(word.as_bytes());
        if is("HELLO") {
            self.hello(args, output);
            return true;
        }
        let mut reply = self.reply(output);
        if is("QUIT") {
            reply.ok();
            self.is_closing = true;
        } else if is("POST") || is("Host:") {
            // Any web page can make a browser send such a request here, and what follows would be commands.
            self.is_closing = true;
        } else if is("AUTH") {
            match self.auth(args) {
                Ok(()) => reply.ok(),
                Err(error) => reply.error(error),
            }
        } else if !self.is_authenticated() {
            reply.error(NO_AUTH);
        } else if is("PING") {
            match args.get(1) {
                Some(word) => reply.bulk(word),
                None => reply.simple("PONG"),
            }
        } else if is("CLIENT") || is("SELECT") {
            reply.ok();
        } else if is("COMMAND") {
            reply.array(0);
        } else if is("CONFIG") {
            reply.map(0);
        } else {
            return false;
        }
        true
    }

    fn auth(&mut self, args: Args<'_>) -> Result<(), ErrorReply> {
        match args.len() {
            2 if self.password.is_none() => Err(
                "ERR AUTH <password> called without any password configured for the default user",
            ),
            2 => self.log_in(b"default", &args[1]),
            3 => self.log_in(&args[1], &args[2]),
            _ => Err("ERR wrong number of arguments for 'auth' command"),
        }
    }

    fn log_in(&mut self, user: &[u8], given: &[u8]) -> Result<(), ErrorReply> {
        let password = self.password.as_deref();
        if user != b"default" || !password.is_none_or(|accepts| accepts(Some(given))) {
            return Err("WRONGPASS invalid username-password pair or user is disabled.");
        }
        self.is_authenticated = true;
        Ok(())
    }

    /// Handles the arguments of `HELLO`. Returns the requested protocol version.
    fn negotiate(&mut self, args: Args<'_>) -> Result<Version, ErrorReply> {
        let version = match args.get(1) {
            None => self.version,
            Some(b"2") => Version::Resp2,
            Some(b"3") => Version::Resp3,
            Some(_) => return Err("NOPROTO unsupported protocol version"),
        };
        // `AUTH` follows the version, or `SETNAME name`.
        let mut options = (2..args.len().saturating_sub(2)).step_by(2);
        let auth = options.find(|at| args[*at].eq_ignore_ascii_case(b"AUTH"));
        if let Some(at) = auth {
            self.log_in(&args[at + 1], &args[at + 2])?;
        }
        if !self.is_authenticated() {
            return Err(NO_AUTH);
        }
        let option = args.from(if auth == Some(2) { 5 } else { 2 });
        if option.len() >= 2 && option[0].eq_ignore_ascii_case(b"SETNAME") {
            self.name = option[1].to_vec();
        }
        Ok(version)
    }

    fn hello(&mut self, args: Args<'_>, output: &mut Vec<u8>) {
        self.version = match self.negotiate(args) {
            Ok(version) => version,
            Err(error) => return self.reply(output).error(error),
        };
        let mut reply = self.reply(output);
        reply.map(if self.id.is_some() { 7 } else { 4 });
        for word in ["server", self.server.name, "version", self.server.version] {
            reply.bulk(word.as_bytes());
        }
        reply.bulk(b"proto");
        reply.integer(match self.version {
            Version::Resp2 => 2,
            Version::Resp3 => 3,
        });
        reply.bulk(b"mode");
        reply.bulk(b"standalone");
        if let Some(id) = self.id {
            reply.bulk(b"id");
            reply.integer(id);
            for word in ["role", "master", "modules"] {
                reply.bulk(word.as_bytes());
            }
            reply.array(0);
        }
    }
}
