use std::pin::pin;

use bytes::Bytes;
use futures::poll;

use super::*;

const MIB: usize = 1 << 20;

/// Each pool has 1 MiB for small reservations and 3 MiB for any.
fn memory() -> ClientMemory {
    ClientMemory::new(Limits {
        connections: 4 * MIB,
        requests: 4 * MIB,
        replies: 4 * MIB,
    })
}

#[tokio::test]
async fn large_reservations_wait_in_order_while_small_ones_and_other_uses_pass() {
    let memory = memory();
    let held = memory.try_reserve(Use::Request, 2 * MIB).unwrap();
    let mut first = pin!(memory.reserve(Use::Request, 3 * MIB));
    let mut second = pin!(memory.reserve(Use::Request, MIB));
    assert!(poll!(&mut first).is_pending());
    assert!(poll!(&mut second).is_pending(), "it fits, but came later");
    assert!(memory.is_contended(Use::Request) && memory.available(Use::Request) == 0);
    assert!(memory.try_reserve(Use::Request, MIB).is_err());
    assert!(memory.try_reserve(Use::Request, SMALL_BYTES).is_ok());
    assert!(memory.try_reserve(Use::Reply, 3 * MIB).is_ok());
    drop(held);
    let first = first.await;
    assert!(poll!(&mut second).is_pending());
    drop(first);
    assert_eq!(second.await.bytes(), MIB);
    assert!(!memory.is_contended(Use::Request) && memory.used(Use::Request) == 0);
}

#[tokio::test]
async fn a_waiter_that_gives_up_frees_its_place() {
    let memory = memory();
    let _held = memory.try_reserve(Use::Reply, 2 * MIB).unwrap();
    let refused = memory.reserve_within(Use::Reply, 2 * MIB, Duration::from_millis(1));
    assert_eq!(refused.await.unwrap_err(), Exhausted(Use::Reply));
    assert!(refusals::is_recent(Cause::Overloaded));
    assert_eq!(memory.available(Use::Reply), MIB);
}

#[test]
fn a_reservation_larger_than_the_pool_is_admitted_alone() {
    let memory = memory();
    let other = memory.try_reserve(Use::Request, MIB).unwrap();
    assert!(memory.try_reserve(Use::Request, 9 * MIB).is_err());
    drop(other);
    let _huge = memory.try_reserve(Use::Request, 9 * MIB).unwrap();
    assert!(memory.try_reserve(Use::Request, MIB).is_err());
    assert!(memory.try_reserve(Use::Request, 100).is_ok());
}

#[test]
fn small_reservations_can_fill_the_whole_pool() {
    let memory = memory();
    let reserve = || memory.try_reserve(Use::Connection, SMALL_BYTES).ok();
    let held = Vec::from_iter(std::iter::from_fn(reserve));
    assert_eq!(held.len() * SMALL_BYTES, 4 * MIB);
}

#[test]
fn a_reservation_that_grows_leaves_the_part_for_small_ones() {
    let memory = memory();
    let mut growing = memory.try_reserve(Use::Reply, 100).unwrap();
    growing.try_grow(2 * MIB - 100).unwrap();
    let _other = memory.try_reserve(Use::Reply, MIB).unwrap();
    assert_eq!(growing.try_grow(1), Err(Exhausted(Use::Reply)));
    growing.grow(MIB);
    assert_eq!(memory.used(Use::Reply), 4 * MIB);
    assert!(memory.try_reserve(Use::Reply, SMALL_BYTES).is_ok());
    growing.shrink_to(MIB);
    assert_eq!(memory.available(Use::Reply), MIB);
}

#[tokio::test]
async fn a_charge_takes_the_room_until_its_last_slice_is_dropped() {
    let memory = memory();
    let charge = memory.charge(Use::Reply, 5 * MIB);
    let slice = charge.attach(Bytes::from_static(b"reply")).slice(1..);
    let mut room = pin!(memory.room(Use::Reply));
    assert!(poll!(&mut room).is_pending() && memory.is_contended(Use::Reply));
    drop(slice);
    room.await;
    assert_eq!(memory.used(Use::Reply), 0);
}
