//! An ACL user: its passwords, and the commands, keys and channels that it may use. The rules have Redis's syntax.

use quorate_resp::glob;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// Redis's command categories. Some have no command here, and are accepted so that existing ACL files load.
pub(crate) const CATEGORIES: [&str; 21] = [
    "keyspace",
    "read",
    "write",
    "set",
    "sortedset",
    "list",
    "hash",
    "string",
    "bitmap",
    "hyperloglog",
    "geo",
    "stream",
    "pubsub",
    "admin",
    "fast",
    "slow",
    "blocking",
    "dangerous",
    "connection",
    "transaction",
    "scripting",
];

/// Whether a name is a Redis command.
pub(crate) type IsCommand = fn(&str) -> bool;

#[derive(Clone, Debug)]
struct KeyPattern {
    pattern: String,
    reads: bool,
    writes: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct User {
    pub is_enabled: bool,
    pub needs_no_password: bool,
    /// SHA-256, in hex.
    pub password_hashes: Vec<String>,
    allows_all_commands: bool,
    /// The exceptions: whether each `@category`, `command` or `command|argument` is allowed. The last match wins.
    commands: Vec<(bool, String)>,
    keys: Vec<KeyPattern>,
    channels: Vec<String>,
}

fn hash(password: &[u8]) -> String {
    let digest = Sha256::digest(password);
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

impl User {
    /// A user who may do everything.
    pub fn unrestricted(password: Option<&[u8]>) -> Self {
        Self {
            is_enabled: true,
            needs_no_password: password.is_none(),
            password_hashes: password.map(hash).into_iter().collect(),
            allows_all_commands: true,
            commands: Vec::new(),
            keys: vec![KeyPattern {
                pattern: "*".into(),
                reads: true,
                writes: true,
            }],
            channels: vec!["*".into()],
        }
    }

    pub fn is_unrestricted(&self) -> bool {
        let has_all_keys = self
            .keys
            .iter()
            .any(|it| it.pattern == "*" && it.reads && it.writes);
        self.allows_all_commands
            && self.commands.is_empty()
            && has_all_keys
            && self.allows_channel(b"*", true)
    }

    /// Applies one rule. The error does not repeat the rule, which may be a password.
    pub fn apply(&mut self, rule: &str, is_command: IsCommand) -> Result<(), &'static str> {
        let lower = rule.to_ascii_lowercase();
        match (lower.as_str(), rule.split_at_checked(1).unwrap_or_default()) {
            ("on" | "off", _) => self.is_enabled = lower == "on",
            ("nopass" | "resetpass", _) => {
                (self.needs_no_password, self.password_hashes) = (lower == "nopass", Vec::new())
            }
            ("reset", _) => *self = Self::default(),
            ("resetkeys", _) => self.keys.clear(),
            ("resetchannels", _) => self.channels.clear(),
            ("allkeys" | "~*", _) => self.keys = Self::unrestricted(None).keys,
            ("allchannels" | "&*", _) => self.channels = vec!["*".into()],
            ("allcommands" | "+@all", _) => {
                (self.allows_all_commands, self.commands) = (true, Vec::new())
            }
            ("nocommands" | "-@all", _) => {
                (self.allows_all_commands, self.commands) = (false, Vec::new())
            }
            // RESTORE always checks its payload.
            ("sanitize-payload" | "", _) => {}
            (_, (sign @ (">" | "<"), password)) => {
                self.set_password(hash(password.as_bytes()), sign == ">")?
            }
            (_, (sign @ ("#" | "!"), hash)) => self.set_password(hash.into(), sign == "#")?,
            (_, ("(", _)) => return Err("Selectors are not supported"),
            _ if rule.contains(char::is_whitespace) => return Err("Syntax error"),
            (_, ("&", _)) if self.channels == ["*"] => {
                return Err(
                    "The user has all channels. Use 'resetchannels' to start with an empty list of channels",
                );
            }
            (_, ("&", pattern)) => {
                self.channels.retain(|known| known != pattern);
                self.channels.push(pattern.into());
            }
            (_, (sign @ ("+" | "-"), _)) => {
                self.set_command(&lower[1..], sign == "+", is_command)?
            }
            _ => self.add_keys(rule).ok_or("Syntax error")?,
        }
        Ok(())
    }

    fn set_password(&mut self, hash: String, is_added: bool) -> Result<(), &'static str> {
        if hash.len() != 64
            || !hash
                .bytes()
                .all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
        {
            return Err("A password hash must be 64 lowercase hexadecimal digits");
        }
        if !is_added && !self.password_hashes.contains(&hash) {
            return Err("The user does not have this password");
        }
        self.password_hashes.retain(|known| *known != hash);
        self.password_hashes.extend(is_added.then_some(hash));
        self.needs_no_password = false;
        Ok(())
    }

    fn set_command(
        &mut self,
        name: &str,
        is_allowed: bool,
        is_command: IsCommand,
    ) -> Result<(), &'static str> {
        let is_known = match name.split('|').collect::<Vec<_>>()[..] {
            [category] if category.starts_with('@') => CATEGORIES.contains(&&category[1..]),
            [_, ""] => false,
            [_] | [_, _] => is_command(name),
            _ => return Err("Allowing first-arg of a subcommand is not supported"),
        };
        if !is_known {
            return Err("Unknown command or category name in ACL");
        }
        self.commands
            .retain(|(_, known)| known != name && known.split('|').next() != Some(name));
        self.commands.push((is_allowed, name.into()));
        Ok(())
    }

    fn add_keys(&mut self, rule: &str) -> Option<()> {
        let (access, pattern) = rule.split_once('~')?;
        let (reads, writes) = match access.to_ascii_uppercase().as_str() {
            "" | "%RW" | "%WR" => (true, true),
            "%R" => (true, false),
            "%W" => (false, true),
            _ => return None,
        };
        match self.keys.iter_mut().find(|known| known.pattern == pattern) {
            Some(known) => {
                (known.reads, known.writes) = (known.reads || reads, known.writes || writes)
            }
            None => self.keys.push(KeyPattern {
                pattern: pattern.into(),
                reads,
                writes,
            }),
        }
        Some(())
    }

    pub fn accepts(&self, password: &[u8]) -> bool {
        let given = hash(password);
        self.is_enabled
            && (self.needs_no_password
                || self
                    .password_hashes
                    .iter()
                    .any(|own| given.as_bytes().ct_eq(own.as_bytes()).into()))
    }

    pub fn allows_command(
        &self,
        name: &str,
        first_argument: &[u8],
        is_in: impl Fn(&str) -> bool,
    ) -> bool {
        let matches = |rule: &str| match (rule.strip_prefix('@'), rule.split_once('|')) {
            (Some(category), _) => is_in(category),
            (_, Some((command, argument))) => {
                command == name && first_argument.eq_ignore_ascii_case(argument.as_bytes())
            }
            _ => rule == name,
        };
        self.commands
            .iter()
            .rfind(|(_, rule)| matches(rule))
            .map_or(self.allows_all_commands, |(is_allowed, _)| *is_allowed)
    }

    pub fn allows_key(&self, key: &[u8], (reads, writes): (bool, bool)) -> bool {
        self.keys.iter().any(|it| {
            (it.reads || !reads)
                && (it.writes || !writes)
                && glob::matches(it.pattern.as_bytes(), key)
        })
    }

    /// Whether the user may read every key with this prefix.
    pub fn allows_prefix(&self, prefix: &[u8]) -> bool {
        self.keys.iter().any(|it| {
            it.reads
                && it.pattern.ends_with('*')
                && !it.pattern.ends_with("\\*")
                && glob::matches(it.pattern.as_bytes(), prefix)
        })
    }

    /// A pattern is allowed only if the user has the very same one.
    pub fn allows_channel(&self, name: &[u8], is_pattern: bool) -> bool {
        self.channels.iter().any(|own| {
            own == "*"
                || if is_pattern {
                    own.as_bytes() == name
                } else {
                    glob::matches(own.as_bytes(), name)
                }
        })
    }

    pub fn flags(&self) -> Vec<&'static str> {
        [if self.is_enabled { "on" } else { "off" }]
            .into_iter()
            .chain(self.needs_no_password.then_some("nopass"))
            .collect()
    }

    /// The rules for commands, keys and channels.
    pub fn rules(&self) -> [String; 3] {
        let all = [(self.allows_all_commands, "@all".to_owned())];
        let commands = all
            .iter()
            .chain(&self.commands)
            .map(|(is_allowed, name)| format!("{}{name}", if *is_allowed { '+' } else { '-' }));
        let keys = self.keys.iter().map(|it| {
            let access = match (it.reads, it.writes) {
                (true, true) => "",
                (true, false) => "%R",
                (false, _) => "%W",
            };
            format!("{access}~{}", it.pattern)
        });
        let channels = self.channels.iter().map(|pattern| format!("&{pattern}"));
        [
            commands.collect::<Vec<_>>(),
            keys.collect(),
            channels.collect(),
        ]
        .map(|rules| rules.join(" "))
    }
}
