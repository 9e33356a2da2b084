//! The load and the stored data of KvStore tests.

mod aws;
pub(crate) mod fixture;
mod migration;
pub(crate) mod stream_fixture;
pub(crate) mod transaction_fixture;
mod workload;

pub use aws::{AWS_KEY, aws_command, boto3_path, check_with_boto3, check_with_boto3_through};
pub use migration::Migration;
pub use workload::KvWorkload;
