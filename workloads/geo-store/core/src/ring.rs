//! A consistent-hash ring with virtual nodes (Dynamo, section 4.2). Members are numbered from 0, like a StatefulSet's pods.
//!
//! Placement is part of the stored format: a change of the hash or of [`VIRTUAL_NODES`] would move data.

use siphasher::sip::SipHasher13;

/// Points on the ring per member.
pub const VIRTUAL_NODES: u32 = 256;

/// The ring of a set of members.
#[derive(Clone, Debug)]
pub struct Ring {
    /// Position and member, sorted by position.
    points: Vec<(u64, u32)>,
    members: u32,
}

impl Ring {
    /// The ring of members `0..members`.
    #[must_use]
    pub fn new(members: u32) -> Self {
        let point = |member: u32, index: u32| {
            let id = u64::from(member) << 32 | u64::from(index);
            (hash(&id.to_be_bytes()), member)
        };
        let mut points: Vec<_> = (0..members)
            .flat_map(|member| (0..VIRTUAL_NODES).map(move |index| point(member, index)))
            .collect();
        points.sort_unstable();
        Self { points, members }
    }

    /// The preference list of a position: the first `count` distinct members clockwise from it, or all members if there are fewer.
    #[must_use]
    pub fn replicas(&self, position: u64, count: u32) -> Vec<u32> {
        let count = count.min(self.members) as usize;
        let first = self.points.partition_point(|(at, _)| *at < position);
        let (before, after) = self.points.split_at(first);
        let mut replicas = Vec::with_capacity(count);
        for (_, member) in after.iter().chain(before) {
            if replicas.len() == count {
                break;
            }
            if !replicas.contains(member) {
                replicas.push(*member);
            }
        }
        replicas
    }
}

/// The position of a key on the ring.
#[must_use]
pub fn hash(key: &[u8]) -> u64 {
    SipHasher13::new().hash(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn positions() -> impl Iterator<Item = u64> {
        (0..4000_u32).map(|key| hash(key.to_string().as_bytes()))
    }

    #[test]
    fn each_member_is_within_a_fifth_of_its_share() {
        for members in [2, 3, 5, 9] {
            let ring = Ring::new(members);
            let mut keys = vec![0; members as usize];
            positions().for_each(|at| keys[ring.replicas(at, 1)[0] as usize] += 1);
            let is_balanced = keys.iter().all(|it| (3200..4800).contains(&(it * members)));
            assert!(is_balanced, "{keys:?}");
        }
    }

    #[test]
    fn a_new_member_only_inserts_itself_into_preference_lists() {
        for members in 1..6 {
            let (old, new) = (Ring::new(members), Ring::new(members + 1));
            for at in positions().take(500) {
                let mut replicas = new.replicas(at, 3);
                replicas.retain(|member| *member != members);
                assert!(old.replicas(at, 3).starts_with(&replicas));
            }
        }
    }

    #[test]
    fn replicas_are_distinct_and_at_most_all_members() {
        assert!(Ring::new(0).replicas(7, 3).is_empty());
        let ring = Ring::new(3);
        for at in [0, 1 << 63, u64::MAX] {
            let mut replicas = ring.replicas(at, 5);
            replicas.sort_unstable();
            assert_eq!(replicas, [0, 1, 2]);
        }
    }

    #[test]
    fn placement_does_not_change_between_releases() {
        let ring = Ring::new(5);
        let placement =
            [&b""[..], b"a", b"user:1"].map(|key| (hash(key), ring.replicas(hash(key), 3)));
        let expected = [
            (15130871412783076140, vec![2, 1, 3]),
            (4644417185603328019, vec![3, 0, 1]),
            (14545311204063624, vec![4, 1, 3]),
        ];
        assert_eq!(placement, expected);
    }
}
