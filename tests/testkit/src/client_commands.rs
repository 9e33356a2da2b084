//! Client commands that verify a resource's certificate and log in, at the address of any member.

use std::process::Command;

use crate::{Credentials, Trust};

/// A name in every issued certificate. On Kubernetes, a pod's IP address is not in it.
const SERVER_NAME: &str = "localhost";

impl Credentials {
    /// The TLS settings of the in-process clients.
    #[must_use]
    pub fn trust(&self) -> Option<Trust> {
        self.ca_file.clone().map(|authorities| Trust {
            authorities,
            name: SERVER_NAME.into(),
        })
    }

    /// curl for a URL, which may have curl's globs. Further options can be appended.
    #[must_use]
    pub fn curl(&self, url: &str) -> Command {
        let mut curl = Command::new("curl");
        curl.args(self.curl_arguments(url));
        curl
    }

    /// The arguments of [`Self::curl`].
    #[must_use]
    pub fn curl_arguments(&self, url: &str) -> Vec<String> {
        let mut arguments = ["-sS", "--noproxy", "*"].map(String::from).to_vec();
        match (&self.username, &self.password) {
            (Some(user), Some(password)) if user != "default" && user != "root" => {
                arguments.extend(["--user".into(), format!("{user}:{password}")]);
            }
            (_, Some(password)) => arguments.extend(["--oauth2-bearer".into(), password.clone()]),
            (_, None) => {}
        }
        let (Some(file), Some(rest)) = (&self.ca_file, url.strip_prefix("https://")) else {
            arguments.push(url.into());
            return arguments;
        };
        let (address, path) = rest.split_once('/').unwrap_or((rest, ""));
        arguments.extend([
            "--cacert".into(),
            file.display().to_string(),
            "--connect-to".into(),
            format!("{SERVER_NAME}::{address}"),
            format!("https://{SERVER_NAME}/{path}"),
        ]);
        arguments
    }

    /// The arguments with which kcat logs in. It verifies the CA, but no name.
    #[must_use]
    pub fn kcat_arguments(&self) -> Vec<String> {
        let mut settings = Vec::new();
        let mut protocol = "plaintext".to_owned();
        if let Some(file) = &self.ca_file {
            protocol = "ssl".into();
            settings.push(format!("ssl.ca.location={}", file.display()));
            settings.push("ssl.endpoint.identification.algorithm=none".into());
        }
        if let (Some(user), Some(password)) = (&self.username, &self.password) {
            protocol.insert_str(0, "sasl_");
            settings.push("sasl.mechanism=SCRAM-SHA-512".into());
            settings.push(format!("sasl.username={user}"));
            settings.push(format!("sasl.password={password}"));
        }
        settings.push(format!("security.protocol={protocol}"));
        let arguments = settings.into_iter().flat_map(|it| ["-X".into(), it]);
        arguments.collect()
    }
}
