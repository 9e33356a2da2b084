//! Declared topics, ACLs and quotas. The operator writes them to a file in the ConfigMap. The
//! brokers apply it, repair drift, and report what still differs.

pub(super) mod file;
pub(super) mod status;
pub(super) mod validate;
