//! The causes for which a member refuses a request, which all kinds share.

/// The [`MemberProblem::code`](crate::MemberProblem::code) of a member that has been unable to serve some requests for a while.
pub const REQUESTS_REFUSED: &str = "RequestsRefused";

/// Who can end a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalClass {
    /// The client made a mistake.
    Client,
    /// A limit works as the user intended.
    Limit,
    /// The server is unable to serve a valid request. Only this class becomes a problem in status.
    Server,
}

impl RefusalClass {
    /// The value of the metric label `class`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Limit => "limit",
            Self::Server => "server",
        }
    }
}

macro_rules! causes {
    ($($(#[$about:meta])* $cause:ident = $name:literal, $class:ident;)*) => {
        /// Why a request or a connection was refused.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum RefusalCause {
            $($(#[$about])* $cause,)*
        }

        impl RefusalCause {
            /// In the order of the variants.
            pub const ALL: &[Self] = &[$(Self::$cause),*];

            /// The value of the metric label `cause`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$cause => $name,)*
                }
            }

            /// Who can end it.
            pub fn class(self) -> RefusalClass {
                match self {
                    $(Self::$cause => RefusalClass::$class,)*
                }
            }
        }
    };
}

causes! {
    /// The request is malformed or too large, or conflicts with the stored state.
    Invalid = "invalid", Client;
    /// The credentials or a permission are missing.
    Denied = "denied", Client;
    /// A rate limit, a quota or load shedding that the user configured.
    Quota = "quota", Limit;
    /// A port has as many connections as it allows.
    ConnectionLimit = "connection-limit", Server;
    /// A queue, or the table of sessions, watches or partitions, is full.
    Overloaded = "overloaded", Server;
    /// The memory for data is full, and nothing may be evicted.
    MemoryFull = "memory-full", Server;
    /// Free disk space is below the reserve.
    DiskFull = "disk-full", Server;
    /// The storage cannot be read or written.
    StorageFailed = "storage-failed", Server;
    /// No leader, or too few replicas, responded in time.
    Unavailable = "unavailable", Server;
    /// A service outside the resource fails.
    DependencyFailed = "dependency-failed", Server;
    /// An alarm forbids writes.
    Alarm = "alarm", Server;
    /// An unfinished import forbids writes.
    Importing = "importing", Server;
    /// The request needs a feature level that starts when the upgrade is final.
    FeatureLevel = "feature-level", Server;
    /// A script exceeded a limit on its time or memory, and was undone. A retry only repeats that.
    ScriptLimit = "script-limit", Server;
    /// An error of the server that has no other cause.
    Internal = "internal", Server;
}
