//! Kafka's topic configs. The brokers and the operator's validation use the same table.

mod deletion;
mod table;

pub use deletion::{deletion, reset_risk};
pub use table::{
    BASIC_CONFIGS, Config, OTHER_CONFIGS, find, has_policy, validate, validate_together,
};
