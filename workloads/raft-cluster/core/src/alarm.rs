//! Alarms. CORRUPT refuses all writes, and NOSPACE refuses those that need space.

use quorate_etcd_proto::alarm_request::AlarmAction;
use quorate_etcd_proto::{AlarmMember, AlarmRequest, AlarmType};
use quorate_store::StateError;

use crate::layout::ALARMS;
use crate::store::Store;
use crate::table::{Rows, load, save};

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Alarms {
    /// Raised by a client or by the hash check.
    #[prost(message, repeated, tag = "1")]
    pub raised: Vec<AlarmMember>,
    /// The members below their free-space reserve. They are listed as NOSPACE, but the Raft group
    /// refuses writes only if no quorum has space.
    #[prost(fixed64, repeated, tag = "2")]
    pub full_disks: Vec<u64>,
}

impl Alarms {
    pub(crate) fn read(rows: &dyn Rows) -> Result<Self, StateError> {
        Ok(load(rows, ALARMS)?.unwrap_or_default())
    }

    pub(crate) fn update(
        store: &mut Store<'_>,
        change: impl FnOnce(&mut Self),
    ) -> Result<(), StateError> {
        let mut alarms = Self::read(store.table)?;
        change(&mut alarms);
        let has = |kind| alarms.raised.iter().any(|it| it.alarm() == kind);
        store.header.is_corrupt = has(AlarmType::Corrupt);
        store.header.has_no_space = has(AlarmType::Nospace);
        store.header.has_full_disk = !alarms.full_disks.is_empty();
        save(store.table, ALARMS, &alarms);
        Ok(())
    }

    pub(crate) fn list(mut self) -> Vec<AlarmMember> {
        for member_id in self.full_disks {
            set(
                &mut self.raised,
                AlarmMember {
                    member_id,
                    alarm: AlarmType::Nospace.into(),
                },
                true,
            );
        }
        self.raised
    }
}

/// Adds an item to a set, or removes it.
pub(crate) fn set<T: PartialEq>(items: &mut Vec<T>, item: T, is_present: bool) {
    items.retain(|other| *other != item);
    items.extend(is_present.then_some(item));
}

/// Applies etcd's Alarm request, and returns the alarms that it selected or changed.
pub(crate) fn apply(
    store: &mut Store<'_>,
    request: &AlarmRequest,
) -> Result<Vec<AlarmMember>, StateError> {
    let (alarms, kind) = (Alarms::read(store.table)?, request.alarm());
    let named = AlarmMember {
        member_id: request.member_id,
        alarm: request.alarm,
    };
    let is_active = match request.action() {
        AlarmAction::Get => {
            let mut listed = alarms.list();
            listed.retain(|it| kind == AlarmType::None || it.alarm() == kind);
            return Ok(listed);
        }
        AlarmAction::Activate if kind != AlarmType::None => true,
        AlarmAction::Deactivate if alarms.raised.contains(&named) => false,
        AlarmAction::Activate | AlarmAction::Deactivate => return Ok(Vec::new()),
    };
    Alarms::update(store, |alarms| set(&mut alarms.raised, named, is_active))?;
    Ok(vec![named])
}
