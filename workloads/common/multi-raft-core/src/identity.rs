//! A Raft member's identity: a random id generated when the disk is first opened. It is never the pod ordinal and is never
//! reused. After a removal, the old data is moved aside (quarantined) and the disk gets a new identity.

use std::io;
use std::path::{Path, PathBuf};

use prost::Message as _;
use quorate_raft::MemberId;
use quorate_store::atomic_file::{self, AtomicFileError};
use quorate_store::{Disk, FileSystem};

use crate::paths;

const VERSION: u32 = 1;
/// Maximum number of quarantined data directories kept. The latest is always kept.
const MAX_QUARANTINED: usize = 2;

/// A member's identity, read before anything else is opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The member id; 0 if it cannot be read, in which case `damage` is set.
    pub id: MemberId,
    /// The cluster it belongs to.
    pub cluster: String,
    /// True when the disk was empty, or has just been emptied: the state store must be empty too.
    pub fresh: bool,
    /// True once a WAL has been created on this disk. Before that the member has promised nothing. After that, a missing
    /// WAL means lost votes.
    pub log_created: bool,
    /// The removed identity whose data was just quarantined.
    pub quarantined: Option<MemberId>,
    /// Why the identity cannot be trusted.
    pub damage: Option<String>,
}

/// Why a member must not start on this disk.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The disk belongs to another cluster (an earlier resource of the same name, say).
    #[error(
        "the data in this folder belongs to cluster {found}, but this member is configured for {expected}: \
         use an empty folder, or remove the old data"
    )]
    OtherCluster {
        /// As found on the disk.
        found: String,
        /// As configured.
        expected: String,
    },
    /// An I/O error.
    #[error("identity: {0}")]
    Io(#[from] io::Error),
    /// The identity file could not be read or written.
    #[error(transparent)]
    File(#[from] AtomicFileError),
}

impl Identity {
    /// The identity for a disk whose identity file is damaged or lost. Its id is 0, so it neither votes nor serves.
    fn untrusted(cluster: &str, why: &str) -> Self {
        Self {
            id: MemberId(0),
            cluster: cluster.into(),
            fresh: false,
            log_created: true,
            quarantined: None,
            damage: Some(format!(
                "{why}; remove this member and give it an empty folder"
            )),
        }
    }
}

/// Opens the identity of member `name` of `cluster`. Call it before opening the state store, whose files may be moved.
///
/// - On an empty disk, `new_id` (random, not 0) durably becomes the identity.
/// - `data` lists further directory entries that hold member data. If data exists without an identity, the identity was
///   lost, and the member is reported as damaged.
/// - If the identity was removed from its group, its data is quarantined first. The latest two quarantined directories
///   are kept if there is room for both.
pub fn open_identity(
    disk: &Disk,
    cluster: &str,
    name: &str,
    new_id: MemberId,
    data: &[&str],
) -> Result<Identity, IdentityError> {
    let disk = &**disk;
    let (found, damage) = match read(disk) {
        Ok(found) => (found, None),
        Err(ReadError::Damaged(why)) => (None, Some(why)),
        Err(ReadError::Io(error)) => return Err(error.into()),
    };
    if let Some(damage) = damage {
        return Ok(Identity::untrusted(cluster, &damage));
    }
    let Some(found) = found else {
        let own = [paths::LOG, paths::SNAPSHOTS];
        if let Some(name) = own.iter().chain(data).find(|name| exists(disk, name)) {
            let why = format!("the folder holds `{name}` but no identity: it was lost");
            return Ok(Identity::untrusted(cluster, &why));
        }
        write(
            disk,
            &OnDisk {
                cluster: cluster.into(),
                id: new_id.0,
                earlier: Vec::new(),
                begun: false,
                name: name.into(),
            },
        )?;
        return Ok(Identity {
            id: new_id,
            cluster: cluster.into(),
            fresh: true,
            log_created: false,
            quarantined: None,
            damage: None,
        });
    };
    if found.cluster != cluster {
        return Err(IdentityError::OtherCluster {
            found: found.cluster,
            expected: cluster.into(),
        });
    }
    let id = MemberId(found.id);
    // Two members with one identity would replace each other's connections and vote twice.
    if !found.name.is_empty() && found.name != name {
        let why = format!(
            "the folder holds the identity {id} of {}, and this is {name}: it has that member's volume, or a \
             copy of it",
            found.name
        );
        return Ok(Identity::untrusted(cluster, &why));
    }
    if removed(disk)? != Some(id) {
        // A crash after the new identity was written may have left the old identity's marker.
        disk.remove(Path::new(paths::REMOVED))?;
        if found.name.is_empty() {
            // Written before identities had names.
            let named = OnDisk {
                name: name.into(),
                ..found.clone()
            };
            write(disk, &named)?;
        }
        return Ok(Identity {
            id,
            cluster: found.cluster,
            fresh: false,
            log_created: found.begun,
            quarantined: None,
            damage: None,
        });
    }
    quarantine(disk, found, cluster, name, new_id)?;
    Ok(Identity {
        id: new_id,
        cluster: cluster.into(),
        fresh: true,
        log_created: false,
        quarantined: Some(id),
        damage: None,
    })
}

/// If the disk holds `survivor` of a cluster other than `cluster`, quarantines its data and makes it `new_id` of `cluster`.
pub fn retire_identity(
    disk: &dyn FileSystem,
    survivor: MemberId,
    cluster: &str,
    new_id: MemberId,
) -> Result<(), IdentityError> {
    match read(disk) {
        Ok(Some(found)) if found.id == survivor.0 && found.cluster != cluster => {
            let name = found.name.clone();
            quarantine(disk, found, cluster, &name, new_id)
        }
        Err(ReadError::Io(error)) => Err(error.into()),
        Ok(_) | Err(ReadError::Damaged(_)) => Ok(()),
    }
}

/// Durably marks this identity as removed from its group.
pub(crate) fn mark_removed(disk: &dyn FileSystem, id: MemberId) -> Result<(), AtomicFileError> {
    atomic_file::write(
        disk,
        Path::new(paths::REMOVED),
        VERSION,
        &id.0.to_be_bytes(),
    )
}

/// Durably records that the WAL exists. Must happen before the member takes part in any group.
pub(crate) fn mark_log_created(
    disk: &dyn FileSystem,
    identity: &Identity,
) -> Result<(), IdentityError> {
    if identity.log_created {
        return Ok(());
    }
    match read(disk) {
        Ok(Some(found)) if found.id == identity.id.0 => {
            write(
                disk,
                &OnDisk {
                    begun: true,
                    ..found
                },
            )?;
            Ok(())
        }
        Err(ReadError::Io(error)) => Err(error.into()),
        Ok(_) | Err(ReadError::Damaged(_)) => {
            let why = "the identity changed while the member started";
            Err(io::Error::other(why).into())
        }
    }
}

/// The identity on a disk that [`open_identity`] has opened.
pub(crate) fn current(disk: &dyn FileSystem) -> Option<MemberId> {
    read(disk).ok().flatten().map(|found| MemberId(found.id))
}

/// The folder for a workload's content-addressed files. They are valid under any identity, so they
/// are never quarantined.
pub const BLOBS_DIR: &str = "blobs";

/// The directory entries that belong to the current identity: all but the identity files, blobs,
/// the ballast and quarantined data.
fn data_entries(disk: &dyn FileSystem) -> io::Result<Vec<String>> {
    let mut names = disk.list(Path::new(""))?;
    names.retain(|name| {
        let stays = [
            paths::IDENTITY,
            paths::REMOVED,
            BLOBS_DIR,
            quorate_store::ballast::NAME,
            "lost+found",
        ]
        .contains(&name.as_str());
        !stays && !name.starts_with("removed-")
    });
    Ok(names)
}

/// The size of the current identity's data in bytes.
pub(crate) fn data_size(disk: &dyn FileSystem) -> io::Result<u64> {
    let mut names = data_entries(disk)?.into_iter();
    names.try_fold(0, |sum, name| Ok(sum + disk.size(Path::new(&name))?))
}

/// Moves the data into a quarantine directory, then replaces the identity file. The replacement is the commit point:
/// after an earlier crash, the next start resumes the move.
fn quarantine(
    disk: &dyn FileSystem,
    found: OnDisk,
    cluster: &str,
    name: &str,
    new_id: MemberId,
) -> Result<(), IdentityError> {
    let folder = PathBuf::from(paths::quarantine_dir(MemberId(found.id)));
    disk.create_dir_all(&folder)?;
    for held in data_entries(disk)? {
        disk.rename(Path::new(&held), &folder.join(&held))?;
    }
    let content = found.encode_to_vec();
    atomic_file::write(disk, &folder.join(paths::IDENTITY), VERSION, &content)?;
    disk.sync_dir(Path::new(""))?;
    let mut earlier = vec![found.id];
    earlier.extend(found.earlier);
    // The new identity will need as much again, and space to grow.
    let room = disk.available()? / 2 >= disk.size(&folder)?;
    earlier.truncate(if room { MAX_QUARANTINED } else { 1 });
    let kept: Vec<String> = earlier
        .iter()
        .map(|id| paths::quarantine_dir(MemberId(*id)))
        .collect();
    write(
        disk,
        &OnDisk {
            cluster: cluster.into(),
            id: new_id.0,
            earlier,
            begun: false,
            name: name.into(),
        },
    )?;
    for old in disk.list(Path::new(""))? {
        if old.starts_with("removed-") && !kept.contains(&old) {
            disk.remove_dir_all(Path::new(&old))?;
        }
    }
    disk.remove(Path::new(paths::REMOVED))?;
    disk.sync_dir(Path::new(""))?;
    Ok(())
}

#[derive(Clone, PartialEq, prost::Message)]
struct OnDisk {
    #[prost(string, tag = "1")]
    cluster: String,
    #[prost(fixed64, tag = "2")]
    id: u64,
    /// Identities whose data was quarantined, the latest first.
    #[prost(fixed64, repeated, tag = "3")]
    earlier: Vec<u64>,
    #[prost(bool, tag = "4")]
    begun: bool,
    /// The name of the member that owns the disk.
    #[prost(string, tag = "5")]
    name: String,
}

enum ReadError {
    Damaged(String),
    Io(AtomicFileError),
}

fn read(disk: &dyn FileSystem) -> Result<Option<OnDisk>, ReadError> {
    let content = match atomic_file::read(disk, Path::new(paths::IDENTITY)) {
        Ok(Some((VERSION, content))) => content,
        Ok(Some((version, _))) => {
            return Err(ReadError::Damaged(format!(
                "the identity has format {version}"
            )));
        }
        Ok(None) => return Ok(None),
        Err(AtomicFileError::Io { file, source }) => {
            return Err(ReadError::Io(AtomicFileError::Io { file, source }));
        }
        Err(damaged) => return Err(ReadError::Damaged(damaged.to_string())),
    };
    let found = OnDisk::decode(content.as_slice())
        .map_err(|error| ReadError::Damaged(error.to_string()))?;
    if found.id == 0 {
        return Err(ReadError::Damaged("the identity is zero".into()));
    }
    Ok(Some(found))
}

fn write(disk: &dyn FileSystem, identity: &OnDisk) -> Result<(), AtomicFileError> {
    atomic_file::write(
        disk,
        Path::new(paths::IDENTITY),
        VERSION,
        &identity.encode_to_vec(),
    )
}

fn removed(disk: &dyn FileSystem) -> Result<Option<MemberId>, IdentityError> {
    match atomic_file::read(disk, Path::new(paths::REMOVED)) {
        Ok(Some((_, content))) => Ok(content
            .try_into()
            .ok()
            .map(|id| MemberId(u64::from_be_bytes(id)))),
        Ok(None) => Ok(None),
        // The marker was never complete, so nothing relied on it. Peers will report the removal again.
        Err(AtomicFileError::Corrupt { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn exists(disk: &dyn FileSystem, name: &str) -> bool {
    disk.list(Path::new(""))
        .is_ok_and(|names| names.iter().any(|found| found == name))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_store::MemFs;

    use super::*;

    fn disk() -> (MemFs, Disk) {
        let mem = MemFs::default();
        (mem.clone(), Arc::new(mem))
    }

    fn open(disk: &Disk, new_id: u64) -> Identity {
        open_identity(disk, "cluster", "m-0", MemberId(new_id), &[]).unwrap()
    }

    /// Opens the disk under another member's name.
    fn open_copy(disk: &Disk, new_id: u64) -> Identity {
        open_identity(disk, "cluster", "m-1", MemberId(new_id), &[]).unwrap()
    }

    fn put(disk: &Disk, path: &str) {
        disk.create_dir_all(Path::new(path).parent().unwrap())
            .unwrap();
        disk.create(Path::new(path)).unwrap().sync().unwrap();
        disk.sync_dir(Path::new(path).parent().unwrap()).unwrap();
    }

    #[test]
    fn identity_is_generated_once() {
        let (_, disk) = disk();
        let first = open(&disk, 5);
        assert_eq!((first.id, first.fresh), (MemberId(5), true));
        let second = open(&disk, 6);
        assert_eq!((second.id, second.fresh), (MemberId(5), false));
        assert!(matches!(
            open_identity(&disk, "other", "m-0", MemberId(7), &[]),
            Err(IdentityError::OtherCluster { .. })
        ));
    }

    #[test]
    fn disk_belongs_to_one_member() {
        let (_, disk) = disk();
        open(&disk, 5);
        let copy = open_copy(&disk, 6);
        assert_eq!((copy.id, copy.fresh), (MemberId(0), false));
        let why = copy.damage.unwrap();
        assert!(why.contains("of m-0, and this is m-1"), "{why}");
        assert_eq!(
            open(&disk, 7).id,
            MemberId(5),
            "the owner's identity is unchanged"
        );

        // A copy of a removed member's disk does not get a new identity under another name.
        mark_removed(&*disk, MemberId(5)).unwrap();
        let copy = open_copy(&disk, 8);
        assert_eq!(copy.id, MemberId(0));
        assert_eq!(open(&disk, 9).quarantined, Some(MemberId(5)));
        assert!(open_copy(&disk, 8).damage.is_some());
    }

    #[test]
    fn unnamed_identity_takes_the_name_of_the_opener() {
        let (_, disk) = disk();
        let unnamed = OnDisk {
            cluster: "cluster".into(),
            id: 5,
            begun: true,
            ..OnDisk::default()
        };
        write(&*disk, &unnamed).unwrap();
        let found = open(&disk, 6);
        assert_eq!((found.id, found.log_created), (MemberId(5), true));
        assert!(open_copy(&disk, 8).damage.is_some());
    }

    #[test]
    fn data_without_an_identity_is_not_taken_over() {
        let (_, disk) = disk();
        put(&disk, "log/1");
        let found = open(&disk, 7);
        assert_eq!((found.id, found.fresh), (MemberId(0), false));
        assert!(found.damage.is_some_and(|why| why.contains("`log`")));
        assert!(
            !exists(&*disk, paths::IDENTITY),
            "no identity was generated"
        );
    }

    #[test]
    fn corrupt_identity_is_reported() {
        let (mem, disk) = disk();
        open(&disk, 5);
        mem.flip(Path::new("identity"), 26, 0);
        let found = open(&disk, 6);
        assert!(found.damage.is_some_and(|why| why.contains("damaged")));
        assert_eq!(found.id, MemberId(0));
    }

    #[test]
    fn removed_data_is_quarantined_and_the_latest_two_are_kept() {
        let (_, disk) = disk();
        open(&disk, 1);
        for id in 1..=4 {
            put(&disk, "log/segment");
            mark_removed(&*disk, MemberId(id)).unwrap();
            let next = open(&disk, id + 1);
            assert_eq!(
                (next.id, next.fresh, next.quarantined),
                (MemberId(id + 1), true, Some(MemberId(id)))
            );
            assert!(
                disk.open(&Path::new(&paths::quarantine_dir(MemberId(id))).join("log/segment"))
                    .is_ok()
            );
        }
        let expected = [
            "identity".into(),
            paths::quarantine_dir(MemberId(3)),
            paths::quarantine_dir(MemberId(4)),
        ];
        assert_eq!(disk.list(Path::new("")).unwrap(), expected);
    }

    #[test]
    fn only_the_latest_is_kept_when_space_is_short() {
        let (mem, disk) = disk();
        open(&disk, 1);
        for id in 1..=3 {
            put(&disk, "log/segment");
            let mut segment = disk.open(Path::new("log/segment")).unwrap();
            segment.write_at(0, &[7; 100]).unwrap();
            assert_eq!(data_size(&*disk).unwrap(), 100);
            mem.set_available(if id == 3 { 199 } else { 200 });
            mark_removed(&*disk, MemberId(id)).unwrap();
            open(&disk, id + 1);
        }
        let expected = ["identity".into(), paths::quarantine_dir(MemberId(3))];
        assert_eq!(disk.list(Path::new("")).unwrap(), expected);
    }

    #[test]
    fn quarantine_survives_a_crash_at_any_point() {
        for seed in 0..300 {
            let (mem, disk) = disk();
            let mut rng = fastrand::Rng::with_seed(seed);
            open(&disk, 1);
            put(&disk, "log/segment");
            mark_removed(&*disk, MemberId(1)).unwrap();
            mem.fail_after(Some(rng.u64(..200)));
            let _ = open_identity(&disk, "cluster", "m-0", MemberId(2), &[]);
            mem.crash(&mut rng);
            let id = open(&disk, 3).id;
            assert!(id == MemberId(2) || id == MemberId(3), "seed {seed}");
            assert!(!exists(&*disk, "log"), "seed {seed}");
            assert!(!exists(&*disk, "removed"), "seed {seed}");
            assert!(
                disk.open(&Path::new(&paths::quarantine_dir(MemberId(1))).join("log/segment"))
                    .is_ok(),
                "seed {seed}"
            );
        }
    }
}
