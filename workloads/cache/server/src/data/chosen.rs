//! Which clients CLIENT LIST and CLIENT KILL mean.

use std::net::SocketAddr;

use quorate_resp::{Args, integer};

use super::clients::Client;

/// All of these have to hold.
#[derive(Default)]
pub struct Chosen {
    ids: Vec<i64>,
    from: Option<String>,
    /// Where they came to.
    to: Option<String>,
    /// They are of this type: all are of one.
    is_other_type: bool,
    /// Who asks is not meant.
    spares: Option<u64>,
}

impl Chosen {
    /// What CLIENT LIST takes, in Redis' words where it takes it not: `TYPE type`, or `ID id ...`.
    pub fn listed(args: Args<'_>) -> Result<Self, String> {
        let mut chosen = Self::default();
        match (word(args, 2).as_str(), args.len()) {
            ("", 2) => {}
            ("TYPE", 4) => chosen.of_type(&text(args, 3))?,
            ("ID", 4..) => {
                let ids = args.from(3).iter().map(integer);
                let ids: Option<_> = ids.map(|id| id.filter(|id| *id > 0)).collect();
                chosen.ids = ids.ok_or("ERR Invalid client ID")?;
            }
            _ => return Err("ERR syntax error".to_owned()),
        }
        Ok(chosen)
    }

    /// What CLIENT KILL takes: filters with their values. `own` is the client that asks.
    pub fn killed(args: Args<'_>, own: u64) -> Result<Self, String> {
        let mut chosen = Self {
            spares: Some(own),
            ..Self::default()
        };
        if args.len() < 4 || args.len() % 2 == 1 {
            return Err("ERR syntax error".to_owned());
        }
        for at in (2..args.len()).step_by(2) {
            let value = text(args, at + 1);
            match (word(args, at).as_str(), value.as_str()) {
                ("ID", id) => {
                    let id = integer(id.as_bytes()).filter(|id| *id > 0);
                    chosen.ids = vec![id.ok_or("ERR client-id should be greater than 0")?];
                }
                ("ADDR", _) => chosen.from = Some(value),
                ("LADDR", _) => chosen.to = Some(value),
                ("TYPE", kind) => chosen.of_type(kind)?,
                ("USER", "default") => {}
                ("USER", user) => return Err(format!("ERR No such user '{user}'")),
                ("SKIPME", word) if word.eq_ignore_ascii_case("yes") => chosen.spares = Some(own),
                ("SKIPME", word) if word.eq_ignore_ascii_case("no") => chosen.spares = None,
                _ => return Err("ERR syntax error".to_owned()),
            }
        }
        Ok(chosen)
    }

    /// The one that came from there.
    pub fn at(address: String) -> Self {
        Self {
            from: Some(address),
            ..Self::default()
        }
    }

    fn of_type(&mut self, kind: &str) -> Result<(), String> {
        self.is_other_type = match kind.to_ascii_lowercase().as_str() {
            "normal" => false,
            "master" | "replica" | "slave" | "pubsub" => true,
            _ => return Err(format!("ERR Unknown client type '{kind}'")),
        };
        Ok(())
    }

    /// Whether this one is meant.
    pub fn means(&self, client: &Client) -> bool {
        let is = |wanted: &Option<String>, own: SocketAddr| {
            let wanted = wanted.as_ref();
            wanted.is_none_or(|wanted| *wanted == own.to_string())
        };
        let has_id = self.ids.is_empty() || self.ids.contains(&(client.id as i64));
        has_id
            && !self.is_other_type
            && self.spares != Some(client.id)
            && is(&self.from, client.from)
            && is(&self.to, client.to)
    }
}

fn text(args: Args<'_>, at: usize) -> String {
    String::from_utf8_lossy(args.get(at).unwrap_or_default()).into_owned()
}

fn word(args: Args<'_>, at: usize) -> String {
    text(args, at).to_ascii_uppercase()
}
