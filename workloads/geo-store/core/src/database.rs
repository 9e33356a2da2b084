//! Numbered databases. Database 0 is the key space of HTTP and gRPC, and the others have a prefix.

use std::borrow::Cow;

use quorate_resp::integer;

/// The number of databases that `SELECT` accepts.
pub const COUNT: u32 = 16;
/// The database that holds the scripts of `SCRIPT LOAD`, by their SHA-1.
pub const SCRIPTS: u32 = 255;
/// Followed by the database's number. It is not valid UTF-8, so no text key starts with it.
const PREFIX: &[u8] = b"\xffdb\xff";

/// The key under which a database's key is stored.
pub fn stored_key(database: u32, key: &[u8]) -> Cow<'_, [u8]> {
    if database == 0 {
        key.into()
    } else {
        [PREFIX, &[database as u8], key].concat().into()
    }
}

/// The database and the name of a stored key.
pub fn split(stored: &[u8]) -> (u32, &[u8]) {
    match stored.strip_prefix(PREFIX) {
        Some([database @ 1..=255, key @ ..]) => ((*database).into(), key),
        _ => (0, stored),
    }
}

/// Parses the argument of `SELECT`.
pub fn parse(argument: &[u8]) -> Result<u32, &'static str> {
    let number = integer(argument).ok_or("ERR value is not an integer or out of range")?;
    let database = u32::try_from(number).ok().filter(|it| *it < COUNT);
    database.ok_or("ERR DB index is out of range")
}
