//! When maintenance may delete an expired key.

use super::*;

#[test]
fn an_expired_key_is_deleted_only_when_no_replica_can_have_renewed_it() {
    for is_renewed in [false, true] {
        let mut cluster = Cluster::two_regions();
        cluster.write(1, WriteLevel::One, set("v"));
        cluster.write(1, WriteLevel::One, Expire(Some(START_MS + 100)));
        cluster.wait(1000);
        // Member 0 is the maintainer, and does not notice the partition for 3 s.
        cluster.isolated = vec![0];
        if is_renewed {
            cluster.write(1, WriteLevel::One, Expire(Some(START_MS + 3_600_000)));
        }
        cluster.now.unix_ms += 100;
        cluster.wait(5000);
        assert!(!cluster.has_key(0));
        cluster.isolated.clear();
        cluster.wait(5000);
        for at in 0..2 {
            assert_eq!(cluster.has_key(at), is_renewed);
            assert_eq!(cluster.status(at).replica.keys, u64::from(is_renewed));
        }
    }
}
