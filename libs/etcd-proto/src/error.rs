//! etcd's errors. Clients recognize one by its exact gRPC code and text.

const INVALID_ARGUMENT: i32 = 3;
const NOT_FOUND: i32 = 5;
const PERMISSION_DENIED: i32 = 7;
const RESOURCE_EXHAUSTED: i32 = 8;
const FAILED_PRECONDITION: i32 = 9;
const OUT_OF_RANGE: i32 = 11;
const UNAVAILABLE: i32 = 14;
const DATA_LOSS: i32 = 15;
const UNAUTHENTICATED: i32 = 16;

macro_rules! errors {
    ($($number:literal $name:ident $code:ident $text:literal,)*) => {
        /// An error of etcd's API. Members exchange the numbers, so they must not change.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum EtcdError {
            $(#[doc = $text] $name = $number,)*
        }

        impl EtcdError {
            /// The inverse of `error as u32`.
            pub fn from_number(number: u32) -> Option<Self> {
                match number {
                    $($number => Some(Self::$name),)*
                    _ => None,
                }
            }

            /// The gRPC status code.
            pub fn code(self) -> i32 {
                match self {
                    $(Self::$name => $code,)*
                }
            }

            /// The gRPC status message.
            pub fn text(self) -> &'static str {
                match self {
                    $(Self::$name => concat!("etcdserver: ", $text),)*
                }
            }
        }
    };
}

errors! {
    1 EmptyKey INVALID_ARGUMENT "key is not provided",
    2 KeyNotFound INVALID_ARGUMENT "key not found",
    3 ValueProvided INVALID_ARGUMENT "value is provided",
    4 LeaseProvided INVALID_ARGUMENT "lease is provided",
    5 TooManyOps INVALID_ARGUMENT "too many operations in txn request",
    6 DuplicateKey INVALID_ARGUMENT "duplicate key given in txn request",
    7 InvalidSortOption INVALID_ARGUMENT "invalid sort option",
    8 Compacted OUT_OF_RANGE "mvcc: required revision has been compacted",
    9 FutureRev OUT_OF_RANGE "mvcc: required revision is a future revision",
    10 NoSpace RESOURCE_EXHAUSTED "mvcc: database space exceeded",
    11 LeaseNotFound NOT_FOUND "requested lease not found",
    12 LeaseExist FAILED_PRECONDITION "lease already exists",
    13 LeaseTtlTooLarge OUT_OF_RANGE "too large lease TTL",
    14 RequestTooLarge INVALID_ARGUMENT "request is too large",
    15 TooManyRequests RESOURCE_EXHAUSTED "too many requests",
    16 RootUserNotExist FAILED_PRECONDITION "root user does not exist",
    17 RootRoleNotExist FAILED_PRECONDITION "root user does not have root role",
    18 UserAlreadyExist FAILED_PRECONDITION "user name already exists",
    19 UserEmpty INVALID_ARGUMENT "user name is empty",
    20 UserNotFound FAILED_PRECONDITION "user name not found",
    21 RoleAlreadyExist FAILED_PRECONDITION "role name already exists",
    22 RoleNotFound FAILED_PRECONDITION "role name not found",
    23 RoleEmpty INVALID_ARGUMENT "role name is empty",
    24 AuthFailed INVALID_ARGUMENT "authentication failed, invalid user ID or password",
    25 PermissionNotGiven INVALID_ARGUMENT "permission not given",
    26 PermissionDenied PERMISSION_DENIED "permission denied",
    27 RoleNotGranted FAILED_PRECONDITION "role is not granted to the user",
    28 PermissionNotGranted FAILED_PRECONDITION "permission is not granted to the role",
    29 AuthNotEnabled FAILED_PRECONDITION "authentication is not enabled",
    30 InvalidAuthToken UNAUTHENTICATED "invalid auth token",
    31 InvalidAuthMgmt INVALID_ARGUMENT "invalid auth management",
    32 NoLeader UNAVAILABLE "no leader",
    33 NotLeader FAILED_PRECONDITION "not leader",
    34 LeaderChanged UNAVAILABLE "leader changed",
    35 NotCapable FAILED_PRECONDITION "not capable",
    36 Stopped UNAVAILABLE "server stopped",
    37 Timeout UNAVAILABLE "request timed out",
    38 Corrupt DATA_LOSS "corrupt cluster",
    39 BadLeaderTransferee FAILED_PRECONDITION "bad leader transferee",
    // etcd has none of the following.
    100 ResponseTooLarge RESOURCE_EXHAUSTED "response is too large; set a limit, or read outside the txn",
    101 DeleteTooLarge RESOURCE_EXHAUSTED "too much data to delete in one revision; delete smaller ranges",
    102 Importing FAILED_PRECONDITION "an import is unfinished; writes resume when `quorate kv import` completes",
    103 ImportNotEmpty FAILED_PRECONDITION "the cluster has keys or leases; import into an empty cluster",
    104 ImportSuperseded FAILED_PRECONDITION "this step does not continue the current import; start the import again",
    105 InvalidImport INVALID_ARGUMENT "the import has an invalid ID, key, revision or lease",
}

impl std::fmt::Display for EtcdError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.text())
    }
}

impl std::error::Error for EtcdError {}
