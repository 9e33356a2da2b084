//! One client's connections to Redis nodes, and the meaning of their errors.

use std::collections::HashMap;

use redis::aio::MultiplexedConnection;
use redis::{
    AsyncConnectionConfig, Cmd, ErrorKind, RedisConnectionInfo, RedisError, RedisResult, Value,
};
use tokio_util::task::AbortOnDropHandle;

use crate::endpoints::{Credentials, Endpoints};
use crate::request::Failure;

struct Connection {
    sender: MultiplexedConnection,
    io: AbortOnDropHandle<()>,
}

/// Idle connections, by address.
#[derive(Default)]
pub(super) struct Connections(HashMap<String, Connection>);

impl Connections {
    /// Sends a command once. The inner error is an error reply.
    pub async fn send(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        command: &Cmd,
    ) -> Result<RedisResult<Value>, Failure> {
        // The connection leaves the map while it is in use, so a timeout closes it.
        let mut connection = match self.0.remove(address) {
            Some(connection) if !connection.io.is_finished() => connection,
            _ => connect(endpoints, address).await?,
        };
        let reply = connection
            .sender
            .send_packed_command(command)
            .await
            .map_err(failure)?;
        self.0.insert(address.to_owned(), connection);
        Ok(reply.extract_error())
    }

    /// Sends a command that changes no data.
    pub async fn query(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        command: &Cmd,
    ) -> Result<Value, Failure> {
        let reply = self.send(endpoints, address, command).await;
        reply
            .and_then(|reply| reply.map_err(failure))
            .map_err(Failure::without_effect)
    }
}

async fn connect(endpoints: &Endpoints, address: &str) -> Result<Connection, Failure> {
    let mut login = RedisConnectionInfo::default().set_skip_set_lib_name();
    if let Some(Credentials { user, password }) = &endpoints.credentials {
        login = login
            .set_username(user.as_deref().unwrap_or("default"))
            .set_password(password);
    }
    let stream = endpoints.connect(address).await.map_err(Failure::fail)?;
    let config = AsyncConnectionConfig::new().set_response_timeout(None);
    let connected = MultiplexedConnection::new_with_config(&login, stream, config).await;
    let (sender, io) = connected.map_err(|error| failure(error).without_effect())?;
    Ok(Connection {
        sender,
        io: AbortOnDropHandle::new(tokio::spawn(io)),
    })
}

/// Only the codes with which a server refuses to run a command are definite.
pub(super) fn failure(error: RedisError) -> Failure {
    let Some(code) = error.code() else {
        return match error.kind() {
            ErrorKind::AuthenticationFailed => Failure::fatal(error),
            _ => Failure::info(error),
        };
    };
    let reply = format!("{code} {}", error.detail().unwrap_or_default());
    match code {
        "ASK" | "BUSY" | "CLUSTERDOWN" | "LOADING" | "MASTERDOWN" | "MISCONF" | "NOREPLICAS"
        | "READONLY" | "TRYAGAIN" => Failure::Fail(reply),
        "NOAUTH" | "NOPERM" | "WRONGPASS" => Failure::Fatal(reply),
        _ => Failure::Info(reply),
    }
}
