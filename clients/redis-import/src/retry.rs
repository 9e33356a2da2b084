//! Tells the errors after which the import starts again from those that end it.

use std::fmt;

use quorate_net_client::redis::ServerError;

/// The errors of a failover, a slot migration or a restart.
const TRANSIENT_CODES: &str = "ASK BUSY CLUSTERDOWN LOADING MASTERDOWN MOVED NOMASTERLINK NOREPLICAS READONLY TIMEOUT TRYAGAIN";

/// A failure that another attempt may not have.
#[derive(Debug)]
struct Transient(String);

impl fmt::Display for Transient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Transient {}

pub(crate) fn transient(cause: impl fmt::Display) -> anyhow::Error {
    Transient(format!("{cause:#}")).into()
}

pub(crate) fn is_transient(error: &anyhow::Error) -> bool {
    let code = ServerError::of(error).map(ServerError::code);
    error.is::<Transient>() || TRANSIENT_CODES.split(' ').any(|it| code == Some(it))
}

#[cfg(test)]
mod tests {
    use quorate_net_client::redis::Reply;

    use super::*;

    #[test]
    fn only_the_code_of_an_error_reply_makes_it_transient() {
        for (text, expected) in [
            ("MOVED 7 host:6379", true),
            ("LOADING", true),
            ("BUSYKEY Target key name already exists.", false),
            ("ERR TIMEOUT is not a number", false),
        ] {
            let error = Reply::Error(text.into()).checked().unwrap_err();
            let error = error.context("GET failed");
            assert_eq!(is_transient(&error), expected, "{text}");
        }
    }
}
