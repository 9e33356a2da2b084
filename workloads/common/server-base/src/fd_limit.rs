//! File descriptor budget. Descriptors are reserved for storage and peers, so that clients cannot exhaust them: a member
//! that cannot open a table file exits, and it may be the group's leader.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::accept::MAX_OVERFLOW_CONNECTIONS;

/// Reserved for log segments, snapshots, libraries and the runtime.
const RUNTIME_RESERVE: usize = 64;

/// The open-file limit leaves no descriptor for clients.
#[derive(Debug, thiserror::Error)]
#[error(
    "the open file limit is {limit}, and this process reserves {kept} for its disk, its peers and the operator: raise \
     the limit (`ulimit -n`, LimitNOFILE) above that"
)]
pub struct FdLimitTooLow {
    limit: usize,
    kept: usize,
}

/// The open-file limit of this process.
#[derive(Clone, Copy, Debug)]
pub struct FdLimit {
    limit: usize,
}

impl FdLimit {
    /// Raises the soft limit to the hard limit. The usual 1024 exists only for programs that use `select`.
    pub fn raise() -> Self {
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        let raised = Rlimit {
            current: maximum,
            maximum,
        };
        let limit = match setrlimit(Resource::Nofile, raised) {
            Ok(()) => maximum,
            Err(error) => {
                tracing::warn!(%error, "the limit of open files cannot be raised");
                current
            }
        };
        let limit = limit.and_then(|limit| usize::try_from(limit).ok());
        Self {
            limit: limit.unwrap_or(usize::MAX),
        }
    }

    /// Returns `wanted`, capped at `1 / parts` of the limit.
    pub fn share(&self, wanted: usize, parts: usize) -> usize {
        wanted.min(self.limit / parts)
    }

    /// The client connection limit, given `reserved` descriptors for files and peers. Warns if it is below `max_connections`.
    ///
    /// # Errors
    /// No descriptor is left for clients.
    pub fn max_clients(
        &self,
        reserved: usize,
        max_connections: usize,
    ) -> Result<usize, FdLimitTooLow> {
        let kept = reserved + MAX_OVERFLOW_CONNECTIONS + RUNTIME_RESERVE;
        let room = self.limit.saturating_sub(kept);
        if room == 0 {
            return Err(FdLimitTooLow {
                limit: self.limit,
                kept,
            });
        }
        if room < max_connections {
            tracing::warn!(
                max_connections,
                open_files = self.limit,
                kept,
                served = room,
                "max-connections exceeds the open file limit: excess connections are refused; raise the limit \
                 (`ulimit -n`, LimitNOFILE), or lower max-connections"
            );
        }
        Ok(room.min(max_connections))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_the_unreserved_descriptors() {
        let few = FdLimit { limit: 1024 };
        assert_eq!((few.share(512, 4), few.share(64, 8)), (256, 64));
        let reserved = 500;
        assert_eq!(
            few.max_clients(reserved, 4096).unwrap(),
            1024 - reserved - MAX_OVERFLOW_CONNECTIONS - RUNTIME_RESERVE
        );
        assert_eq!(few.max_clients(reserved, 10).unwrap(), 10);
        let message = few.max_clients(1024, 1).unwrap_err().to_string();
        assert!(
            message.contains("1024") && message.contains("ulimit -n"),
            "{message}"
        );
        let any = FdLimit { limit: usize::MAX };
        assert_eq!(any.max_clients(reserved, 4096).unwrap(), 4096);
    }

    #[test]
    fn the_soft_limit_is_raised_to_the_hard_one() {
        let fd_limit = FdLimit::raise();
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        assert_eq!(current, maximum);
        let limit = maximum.and_then(|limit| usize::try_from(limit).ok());
        assert_eq!(fd_limit.limit, limit.unwrap_or(usize::MAX));
    }
}
