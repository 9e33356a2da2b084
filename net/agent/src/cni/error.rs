//! The errors of the CNI specification.

use serde_json::{Value, json};

pub type Result<T> = std::result::Result<T, Error>;

#[derive(Clone, Copy, Debug)]
pub enum Code {
    IncompatibleVersion = 1,
    UnsupportedField = 2,
    UnknownContainer = 3,
    InvalidVariable = 4,
    Io = 5,
    Undecodable = 6,
    InvalidConfig = 7,
    TryAgainLater = 11,
    Unavailable = 50,
    LimitedConnectivity = 51,
    /// Codes from 100 on are the plugin's own.
    CheckFailed = 100,
}

#[derive(Debug)]
pub struct Error {
    code: Code,
    message: String,
}

impl Error {
    pub fn new(code: Code, message: String) -> Self {
        Self { code, message }
    }

    pub fn to_json(&self) -> Value {
        json!({ "code": self.code as u32, "msg": self.message })
    }
}

impl From<anyhow::Error> for Error {
    fn from(error: anyhow::Error) -> Self {
        Self::new(Code::Io, format!("{error:#}"))
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Self::new(Code::Io, error.to_string())
    }
}

/// Gives an error another code than [`Code::Io`].
pub trait WithCode<T> {
    fn with_code(self, code: Code) -> Result<T>;
}

impl<T> WithCode<T> for anyhow::Result<T> {
    fn with_code(self, code: Code) -> Result<T> {
        self.map_err(|error| Error::new(code, format!("{error:#}")))
    }
}
