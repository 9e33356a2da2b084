//! GeoStore tests on real processes: third-party clients, partitions, crashes, lost disks, scaling and multi-cluster stores.

mod applications;
mod backup;
mod clients;
mod corruption;
mod disks;
mod faults;
mod multi_cluster;
mod partitions;
mod scale;
mod store;
