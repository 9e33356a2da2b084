//! The settings of `spec.dynamodb`.

/// What the API refuses, and what the platform is declared to provide.
#[derive(Clone, Copy, Debug, Default)]
pub struct Config {
    /// Also refuses what only AWS needs to refuse, such as reserved words.
    pub is_strict: bool,
    /// Tables may turn on encryption.
    pub has_encrypted_volumes: bool,
    /// Tables may turn on point-in-time recovery.
    pub has_scheduled_backups: bool,
}
