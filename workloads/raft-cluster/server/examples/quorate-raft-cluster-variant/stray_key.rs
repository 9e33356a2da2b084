//! Adds a key to a stopped member's store without the log, as a bug in apply would.

use anyhow::{Result, bail};
use prost::Message;
use quorate_multi_raft_core::machine_prefix;
use quorate_raft_cluster::GROUP;
use quorate_raft_cluster_core::Record;
use quorate_rocks::{RocksOptions, RocksStore};
use quorate_store::{Batch, BatchWrite, StateStore};

/// The first byte of a record's storage key.
const RECORDS: u8 = 1;

pub fn add() -> Result<()> {
    let [_, folder, key] = &Vec::from_iter(std::env::args())[..] else {
        bail!("the arguments are the store's folder and a key");
    };
    let store = RocksStore::open(folder.as_ref(), &RocksOptions::default())?;
    let key = [&machine_prefix(GROUP)[..], &[RECORDS], key.as_bytes()].concat();
    let record = Record {
        create_revision: 1,
        mod_revision: 1,
        version: 1,
        ..Record::default()
    };
    store.write(Batch {
        writes: vec![BatchWrite::Put(key.into(), record.encode_to_vec().into())],
    })?;
    Ok(store.flush()?)
}
