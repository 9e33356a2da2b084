//! Fails each operator write once, before and after it takes effect, with and without an operator crash. Every operation must
//! still reach the same end state.

use quorate_plan::AnyKind;

use super::super::host::{Side, WriteFault};
use super::super::world::World;
use super::{difference, for_every_kind, stride};
use crate::operator::nodes::timestamp;
use crate::rollout::Policy;

/// A user's operation.
#[derive(Clone, Copy, Debug)]
enum Operation {
    Create,
    /// Scales the pool with this index to this many members.
    Scale(usize, i32),
    Upgrade,
    /// An upgrade with an analysis step.
    CanaryUpgrade,
    /// An upgrade to a version that returns errors, which is rolled back.
    BadUpgrade,
    Delete,
}

/// The operations to test. Each scalable pool is scaled out and in.
fn script(kind: &dyn AnyKind) -> Vec<Operation> {
    let pools = kind.example().pools.iter().enumerate();
    let pools = pools.filter(|(_, pool)| pool.members.len() > 1);
    let scaled = pools.flat_map(|(at, pool)| {
        [pool.members[2], pool.members[1]].map(|members| Operation::Scale(at, members))
    });
    let scaled: Vec<_> = scaled.collect();
    [
        &[Operation::Create],
        &scaled[..],
        &[
            Operation::Upgrade,
            Operation::CanaryUpgrade,
            Operation::BadUpgrade,
            Operation::Delete,
        ],
    ]
    .concat()
}

impl Operation {
    fn begin(self, world: &mut World) {
        match self {
            Operation::Create => return,
            Operation::Scale(pool, members) => world.user.members[pool] = members,
            Operation::Upgrade => world.user.release(),
            Operation::CanaryUpgrade => {
                world.user.policy = Policy::Analysed;
                world.user.release();
            }
            Operation::BadUpgrade => world.user.release_bad(),
            Operation::Delete => return world.api.delete_resource(timestamp(world.now)),
        }
        world.api.edit_spec(world.user.spec());
    }
}

#[test]
fn each_write_of_each_operation_may_fail() {
    for_every_kind(|kind| {
        let name = &kind.names().kind;
        let mut world = World::created(kind);
        for operation in script(kind) {
            operation.begin(&mut world);
            let mut undisturbed = world.clone();
            let settled = undisturbed.settle();
            settled.unwrap_or_else(|broken| panic!("{name}, {operation:?}: {broken}"));
            let (expected, writes) = (undisturbed.view(), undisturbed.writes - world.writes);
            // A deleted resource may be gone before the operator reconciles.
            assert!(
                writes > 0 || matches!(operation, Operation::Delete),
                "{name}, {operation:?}: the operator writes nothing"
            );
            for side in [Side::Before, Side::After] {
                for kills in [false, true] {
                    let mut write = world.writes;
                    // Continue until no such write exists: retries can add writes.
                    loop {
                        write += stride() as u32;
                        let fault = WriteFault { write, side, kills };
                        let mut faulty = world.clone();
                        faulty.write_fault = Some(fault);
                        let settled = faulty.settle();
                        settled.unwrap_or_else(|broken| {
                            panic!("{name}, {operation:?}, {fault:?}: {broken}")
                        });
                        if faulty.write_fault.is_some() {
                            break;
                        }
                        let found = difference(&expected, &faulty.view());
                        assert!(
                            found.is_empty(),
                            "{name}, {operation:?}, {fault:?}: {found}"
                        );
                    }
                    let reached = write - world.writes;
                    assert!(
                        reached > writes,
                        "{name}, {operation:?}: {reached} of {writes}"
                    );
                }
            }
            world = undisturbed;
        }
    });
}
