//! Access control lists, as in Redis: the users of a member, and the log of refused requests.

mod user;

use std::collections::{BTreeMap, VecDeque};

use subtle::ConstantTimeEq;

use crate::Millis;
use crate::session::{DEFAULT_USER, Session};

pub(crate) use user::{CATEGORIES, IsCommand, User};

const MAX_LOG_ENTRIES: usize = 128;
const MAX_LOGGED_BYTES: usize = 256;

/// A refused request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Denial {
    /// `command`, `key`, `channel` or `auth`.
    pub reason: &'static str,
    pub object: String,
    pub user: String,
}

impl Denial {
    pub fn new(reason: &'static str, object: &[u8], user: &[u8]) -> Self {
        let [object, user] = [object, user].map(|text| {
            String::from_utf8_lossy(&text[..text.len().min(MAX_LOGGED_BYTES)]).into_owned()
        });
        Self {
            reason,
            object,
            user,
        }
    }
}

#[derive(Debug)]
pub(crate) struct LogEntry {
    pub denial: Denial,
    pub context: &'static str,
    pub client: String,
    pub count: i64,
    pub at: Millis,
}

/// What clients may still use while they move to new credentials.
#[derive(Clone, Debug, Default)]
pub struct AclOverlap {
    /// Whether clients without `AUTH` still have full access.
    pub allows_anonymous: bool,
    /// Further passwords, by user.
    pub passwords: BTreeMap<String, Vec<String>>,
}

#[derive(Debug)]
pub(crate) struct Acl {
    pub overlap: AclOverlap,
    users: BTreeMap<String, User>,
    /// The default user with the password of `spec.auth`.
    password_user: Option<User>,
    /// Whether new connections are the default user without `AUTH`.
    is_open: bool,
    is_default_unrestricted: bool,
    /// Newest first.
    pub log: VecDeque<LogEntry>,
}

impl Acl {
    pub fn new(password: Option<&[u8]>) -> Self {
        let user = User::unrestricted(password);
        Self {
            password_user: password.map(|_| user.clone()),
            users: [(DEFAULT_USER.into(), user)].into(),
            is_open: password.is_none(),
            is_default_unrestricted: true,
            log: VecDeque::new(),
            overlap: AclOverlap::default(),
        }
    }

    pub fn users(&self) -> &BTreeMap<String, User> {
        &self.users
    }

    pub fn accepts(&self, name: &str, password: &[u8]) -> bool {
        let mut further = self.overlap.passwords.get(name).into_iter().flatten();
        let overlaps = further.any(|it| it.as_bytes().ct_eq(password).into());
        self.users
            .get(name)
            .is_some_and(|user| user.accepts(password) || user.is_enabled && overlaps)
    }

    #[inline]
    pub fn needs_auth(&self, session: &Session) -> bool {
        !session.is_authenticated && !self.is_open && !self.overlap.allows_anonymous
    }

    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// Whether a session's requests need no checks.
    #[inline]
    pub fn is_unrestricted(&self, session: &Session) -> bool {
        self.is_default_unrestricted && session.user.is_none()
            || self.overlap.allows_anonymous && !session.is_authenticated
    }

    pub fn set(&mut self, name: &str, user: User) {
        if name == DEFAULT_USER {
            self.is_open = user.is_enabled && user.needs_no_password;
            self.is_default_unrestricted = user.is_unrestricted();
        }
        self.users.insert(name.into(), user);
    }

    /// Replaces the default user's passwords and keeps its permissions, as `requirepass` does.
    pub fn set_password(&mut self, password: &[u8]) {
        let configured = User::unrestricted(Some(password));
        let mut user = self.users[DEFAULT_USER].clone();
        user.needs_no_password = false;
        user.password_hashes.clone_from(&configured.password_hashes);
        self.set(DEFAULT_USER, user);
        self.password_user = Some(configured);
    }

    pub fn remove(&mut self, name: &str) -> bool {
        self.users.remove(name).is_some()
    }

    /// Replaces all users by those of an ACL file. The default user is off, unless the file or a password defines it.
    pub fn load(&mut self, file: &str, is_command: IsCommand) -> Result<(), String> {
        let mut users = BTreeMap::new();
        for (number, line) in (1..).zip(file.lines()) {
            let mut words = line.split_whitespace();
            let name = match (words.next(), words.next()) {
                (first, _) if first.is_none_or(|word| word.starts_with('#')) => continue,
                (Some("user"), Some(DEFAULT_USER)) if self.password_user.is_some() => {
                    return Err(format!(
                        "line {number}: spec.auth defines the default user already, by default with a generated password: \
                         remove this line, or set auth: {{anonymous: true}} to let this file define it"
                    ));
                }
                (Some("user"), Some(name)) if !users.contains_key(name) => name,
                _ => return Err(format!("line {number}: expected `user` and a new name")),
            };
            let mut user = User::default();
            for (position, rule) in (1..).zip(words) {
                user.apply(rule, is_command)
                    .map_err(|why| format!("line {number}, rule {position}: {why}"))?;
            }
            users.insert(name, user);
        }
        users
            .entry(DEFAULT_USER)
            .or_insert_with(|| self.password_user.clone().unwrap_or_default());
        self.users.clear();
        users
            .into_iter()
            .for_each(|(name, user)| self.set(name, user));
        Ok(())
    }

    pub fn record(&mut self, denial: Denial, context: &'static str, session: &Session, at: Millis) {
        let same = self
            .log
            .iter()
            .position(|entry| entry.denial == denial && entry.context == context);
        let count = 1 + same
            .and_then(|index| self.log.remove(index))
            .map_or(0, |entry| entry.count);
        let client = format!(
            "id={} addr={} cmd={} user={}",
            session.id,
            session.peer(),
            session.last_command,
            session.user()
        );
        self.log.push_front(LogEntry {
            denial,
            context,
            client,
            count,
            at,
        });
        self.log.truncate(MAX_LOG_ENTRIES);
    }
}
