//! Test-only custom resources: Herd (one StatefulSet without a Raft group) and Duo (two StatefulSets). They are minimal examples
//! of a kind, and check that the operator's shared code does not depend on the real kinds.

mod duo;
mod example;
mod herd;

pub use duo::{Duo, Duos};
pub use example::{Example, PoolSize, defaults};
pub use herd::{Herd, Herds};

pub use crate::fake::{FakeMembers, group, healthy_group, healthy_member, healthy_voter};
use crate::{AnyKind, Erased, stateful_kinds};

static HERDS: Erased<Herds> = Erased::new();
static DUOS: Erased<Duos> = Erased::new();

/// The test-only kinds.
pub static KINDS: [&dyn AnyKind; 2] = [&HERDS, &DUOS];

/// All kinds, released and test-only.
pub fn all() -> impl Iterator<Item = &'static dyn AnyKind> {
    stateful_kinds().iter().chain(&KINDS).copied()
}
