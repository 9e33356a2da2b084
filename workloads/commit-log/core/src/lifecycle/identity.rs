//! The identity file on a broker's disk. A replaced disk gets a new random id (its incarnation), which tells the controller that
//! the broker's records are lost.

use std::io;
use std::path::Path;

use quorate_store::{Disk, LogError};

use crate::document;
use crate::settings::Settings;

pub const FILE: &str = "identity";

quorate_kafka::message! {
    /// The contents of the `identity` file.
    struct Identity {
        /// The cluster id.
        cluster: String,
        /// The broker id.
        broker: i32,
        /// A random id, set when the disk is first used.
        incarnation: i64,
        /// The uid of the cluster metadata that this disk belongs to; 0 until it is known.
        cluster_uid: i64 [2..],
    }
}

impl Identity {
    /// Reads the identity, or creates it on a new disk.
    pub fn open(disk: &Disk, own: &Settings, incarnation: i64) -> Result<Self, LogError> {
        let Some(found) = document::read::<Self>(&**disk, Path::new(FILE))? else {
            let new = Self {
                cluster: own.cluster.clone(),
                broker: own.broker,
                incarnation,
                cluster_uid: 0,
            };
            document::write(&**disk, Path::new(FILE), &new)?;
            return Ok(new);
        };
        if (&found.cluster, found.broker) == (&own.cluster, own.broker) {
            return Ok(found);
        }
        let reason = format!(
            "this disk belongs to broker {} of cluster {}; give this broker its own volume",
            found.broker, found.cluster
        );
        Err(LogError::Io {
            file: FILE.into(),
            source: io::Error::other(reason),
        })
    }

    /// Whether the disk belongs to the metadata with this uid. If the metadata was lost and bootstrapped empty, the broker must
    /// not treat its topics as deleted.
    pub fn belongs_to(&mut self, disk: &Disk, cluster_uid: i64) -> bool {
        if self.cluster_uid == 0 {
            let known = Self {
                cluster_uid,
                ..self.clone()
            };
            if document::write(&**disk, Path::new(FILE), &known).is_ok() {
                *self = known;
            }
        }
        self.cluster_uid == cluster_uid
    }
}
