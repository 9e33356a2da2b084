//! The replies that the harness replays, and the state of a broker that they must not change.

use quorate_commit_log_core::cluster::Message;

use super::process::Process;

pub fn is_reply(message: &Message) -> bool {
    match message {
        // Request 0 is a leader's announcement.
        Message::ReplicaFetchResponse(response) => response.request != 0,
        Message::Response(_)
        | Message::Metadata(_)
        | Message::TransactionVerified(_)
        | Message::MarkersWritten(_)
        | Message::RelayResponse(_) => true,
        _ => false,
    }
}

pub fn state_for_replay(process: &Process, reply: &Message) -> String {
    let version = process.broker.version();
    match reply {
        // A new process may adopt it, but none may go back to it.
        Message::Metadata(old) => version.max(old.version).to_string(),
        // The marker stays written, so a later coordinator may complete that transaction with it.
        Message::MarkersWritten(_) => String::new(),
        _ => format!(
            "metadata {version}, {} responses to clients, {:?}",
            process.responses_sent, process.views
        ),
    }
}
