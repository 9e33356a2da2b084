//! The settings that every kcat process of a workload shares.

use std::net::IpAddr;
use std::process::Command;

use crate::Credentials;
use crate::nameserver::program;

#[derive(Clone)]
pub struct Kcat {
    pub nameserver: Option<IpAddr>,
    pub credentials: Credentials,
}

impl Kcat {
    /// kcat with this bootstrap list.
    pub fn command(&self, addresses: &str) -> Command {
        let mut kcat = program("kcat", self.nameserver);
        kcat.args(["-b", addresses])
            .args(self.credentials.kcat_arguments());
        kcat
    }
}
