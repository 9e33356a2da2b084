//! Client security: SASL authentication, authorization by ACLs, and quotas. All three run before a request reaches its handler.

mod access;
mod authorize;
mod quotas;
mod sasl;
mod users;

pub use access::{Access, Identity, Policy};
pub use authorize::{Authorize, Decision};
pub use quotas::{Quota, QuotaUsage};
pub use sasl::Session;
pub use users::Users;
