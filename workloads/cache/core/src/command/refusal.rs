//! Classifies the errors of commands for the member's count of refusals.

use quorate_wire::RefusalCause as Cause;

use super::CommandError;
use crate::keyspace::WriteError;

impl CommandError {
    /// `None` if only the error code at the start of the text can tell.
    pub fn cause(&self) -> Option<Cause> {
        use CommandError::*;
        Some(match self {
            Coded(_) => return None,
            Write(error) | ExecRefused(error) => error.cause(),
            ScriptTimeout | ScriptAborted(_) => Cause::ScriptLimit,
            NoAuth | HelloFirst | WrongPass | NoPermission(_) | NoAccess(_) => Cause::Denied,
            Unknown { .. }
            | Subcommand { .. }
            | Arity(_)
            | Syntax
            | WrongType
            | NotInteger
            | NotFloat
            | NotPositive
            | HashNotInteger
            | HashNotFloat
            | Overflow
            | NotFinite
            | Offset
            | BitOffset
            | Bit
            | TooLong
            | ExpireTime(_)
            | NoSuchKey
            | Database
            | SameObject
            | Nested
            | WithoutMulti(_)
            | WatchInMulti
            | NotInTransaction
            | ExecAbort
            | NoProto
            | ReadOnly
            | CrossSlot
            | ZeroRank
            | TooManyKeys
            | BitfieldType
            | BusyKey
            | Subscribed(_)
            | WriteThrough
            | Other(_) => Cause::Invalid,
        })
    }
}

impl WriteError {
    fn cause(self) -> Cause {
        match self {
            Self::OutOfMemory | Self::NoRoomForResult => Cause::MemoryFull,
            Self::DiskFull => Cause::DiskFull,
            Self::LogFailed => Cause::StorageFailed,
            Self::KeyTooLong
            | Self::ValueTooLong
            | Self::ValueOverLimit
            | Self::FrameTooLarge
            | Self::LibrariesTooLarge
            | Self::ResultTooLarge
            | Self::CollectionOverLimit => Cause::Invalid,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_the_clients_mistake_only_if_no_memory_would_admit_it() {
        assert_eq!(WriteError::NoRoomForResult.cause(), Cause::MemoryFull);
        assert_eq!(WriteError::ResultTooLarge.cause(), Cause::Invalid);
    }
}
