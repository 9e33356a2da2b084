//! The user that an application gets in a CommitLog.
//!
//! The application owns the password's Secret, and asks for rights in its `status.uses`. The
//! CommitLog passes the password on in its overlap Secret, and confirms the rights in its status.
//! The user is the application's `kind/name`. No key of a users Secret can have a slash.

use quorate_api::commit_log::DeclarationsStatus;
use quorate_api::{Status, TopicAccess};
use serde::Deserialize;
use serde_json::Value;

/// The name of the Secret with the password.
pub(crate) fn secret_name(user: &str, log: &str) -> String {
    format!("{}.{log}-clg-user", user.replace('/', "."))
}

/// The rights in `log` that an application's status asks for.
pub(crate) fn requested(status: &Status, log: &str) -> TopicAccess {
    let uses = status.uses.iter().filter(|it| it.name == log);
    uses.filter_map(|it| it.access.as_ref())
        .fold(TopicAccess::default(), TopicAccess::union)
}

/// Whether the brokers of `log` give the user at least these rights.
pub(crate) fn is_granted(log: &Value, user: &str, access: &TopicAccess) -> bool {
    DeclarationsStatus::deserialize(&log["status"]["declarations"]).is_ok_and(|status| {
        let mut applications = status.applications.iter();
        applications.any(|it| it.user == user && it.granted && it.access.includes(access))
    })
}

/// The status message of an application whose rights are not granted yet.
pub(crate) fn waiting_message(user: &str) -> String {
    format!("waiting for the brokers to grant the rights of {user}: see their status.declarations")
}
