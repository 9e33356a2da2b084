//! RaftCluster tests on real processes. At least eight clients write and read throughout. Every acknowledged write must
//! survive, and the history must be linearizable.

mod cluster;

mod disk_full;
mod etcd;
mod experiments;
mod gray_failure;
mod hash_check;
mod http2;
mod kills;
mod power_loss;
mod rebuild;
mod scale;
mod supervision;
mod tls;
mod upgrade;
mod watch;

pub use cluster::variant;
