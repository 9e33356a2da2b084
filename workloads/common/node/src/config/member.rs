//! Validates the settings that members of every kind share.

use std::net::IpAddr;

use super::ConfigErrors;
use crate::address::{bind_address_error, name_error};

/// Reports invalid names, an unusable bind address, and ports that are 0 or used twice.
pub fn check_member(
    (cluster, name): (&str, &str),
    bind_address: IpAddr,
    ports: &[(&str, u16)],
    faults: &mut ConfigErrors,
) {
    for (id, text) in [("cluster", cluster), ("name", name)] {
        if let Some(fault) = name_error(text) {
            faults.add(id, fault);
        }
    }
    if let Some(fault) = bind_address_error(bind_address) {
        faults.add("bind_address", format_args!("{bind_address} {fault}"));
    }
    for (at, (id, port)) in ports.iter().enumerate() {
        if *port == 0 {
            faults.add(id, "must not be 0: peers and clients need a fixed port");
        } else if ports[..at].iter().any(|(_, other)| other == port) {
            faults.add(
                id,
                format_args!("{port} is the port of another listener too; each needs its own"),
            );
        }
    }
}
