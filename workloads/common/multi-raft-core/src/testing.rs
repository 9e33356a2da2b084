//! Helpers shared by the multi-Raft layer's unit tests.

use quorate_raft::{Configuration, MemberAddress, MemberId};

/// A configuration of voters.
pub(crate) fn configuration(voters: &[u64]) -> Configuration {
    let member_address = |id: &u64| {
        (
            MemberId(*id),
            MemberAddress {
                name: format!("m-{id}"),
                address: format!("m-{id}:7071"),
            },
        )
    };
    Configuration {
        voters: voters.iter().map(|id| MemberId(*id)).collect(),
        addresses: voters.iter().map(member_address).collect(),
        ..Configuration::default()
    }
}
