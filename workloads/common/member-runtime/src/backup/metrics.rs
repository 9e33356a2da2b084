//! Backup metrics. Every member derives them from its backup file, so they keep rising while the operator is down.

use std::time::{Duration, SystemTime};

use prometheus::{IntGaugeVec, Opts};
use quorate_server_base::metrics::Registry;

use super::settings::BackupSettings;

const INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn unix_seconds() -> i64 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_secs()
        .cast_signed()
}

/// Registers the gauges and keeps them current. A gauge without a value is absent.
pub(super) fn spawn(settings: BackupSettings, registry: &Registry) -> prometheus::Result<()> {
    let (age, overdue) = register(registry)?;
    tokio::spawn(async move {
        loop {
            let settings = settings.clone();
            if let Ok(Ok(config)) = tokio::task::spawn_blocking(move || settings.config()).await {
                for (gauge, since) in [(&age, config.last_success), (&overdue, config.due)] {
                    match since {
                        Some(since) => gauge
                            .with_label_values::<&str>(&[])
                            .set((unix_seconds() - since).max(0)),
                        None => gauge.reset(),
                    }
                }
            }
            tokio::time::sleep(INTERVAL).await;
        }
    });
    Ok(())
}

/// The gauges of the age and of the overdue time.
pub(super) fn register(registry: &Registry) -> prometheus::Result<(IntGaugeVec, IntGaugeVec)> {
    let age = IntGaugeVec::new(
        Opts::new("quorate_backup_age_seconds", "Age of the last good backup"),
        &[],
    )?;
    let overdue = IntGaugeVec::new(
        Opts::new(
            "quorate_backup_overdue_seconds",
            "Time since a scheduled backup became due; 0 if none is",
        ),
        &[],
    )?;
    registry.register(Box::new(age.clone()))?;
    registry.register(Box::new(overdue.clone()))?;
    Ok((age, overdue))
}
