//! The scenarios of the backpressure benchmark: their load, faults and reports.

use std::fmt::Write;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::ValueEnum;
use quorate_kind_clients::rate_limiter::{Envoy, EnvoyConfig, Load, ModelService, Sample, Summary};
use quorate_testkit::rate_limiter::envoy;
use quorate_testkit::{NetworkPartition, signal};
use rustix::process::Signal;

use super::system::{Limiter, System, TOP};
use crate::statistics::median;
use crate::usage;

/// The second at which the healthy load ends.
const CALM: u32 = 15;
/// The seconds at which a fault begins and ends.
const FAULT: u32 = 30;
const REPAIR: u32 = 50;
/// The seconds that a system gets to adapt.
const SETTLE: u32 = 10;
const END: u32 = 70;
const ROUTE: &str = "/static_resources/listeners/0/filter_chains/0/filters/0/typed_config/route_config/virtual_hosts/0/routes/0/route";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Scenario {
    /// 70% load from a cold start.
    Healthy,
    /// The same, and a tenth of the requests takes ten times as long.
    Mixed,
    /// Three times the capacity, a tenth of it top priority.
    Overload,
    /// At 150% load, the capacity halves and then returns.
    Halved,
    /// At 150% load, 40% of the requests fail at once, and then all.
    Errors,
    /// At 70% load, the capacity falls to a quarter while clients make up to four attempts.
    RetryStorm,
    /// 200% load on three gateways, each with its own member.
    Even,
    /// The same, and one gateway has 90% of it.
    Uneven,
    /// As even, and the coordinator is cut off from the other members.
    CutOff,
    /// 200% load on three gateways that use all members, and the coordinator is killed.
    Killed,
    /// The same, with gateways that fail closed.
    KilledClosed,
}

impl Scenario {
    pub fn has_member_fault(self) -> bool {
        matches!(self, Self::CutOff | Self::Killed | Self::KilledClosed)
    }

    fn gateway_shares(self) -> &'static [f64] {
        match self {
            Self::Uneven => &[0.9, 0.05, 0.05],
            Self::Even | Self::CutOff | Self::Killed | Self::KilledClosed => &[1.0 / 3.0; 3],
            _ => &[1.0],
        }
    }
}

/// One system in one scenario.
pub struct Run {
    pub scenario: Scenario,
    pub system: System,
    pub service_time: Duration,
    pub workers: usize,
    pub overload_seconds: u32,
    pub has_trace: bool,
}

/// The state at the end of one second.
#[derive(Default)]
struct Observation {
    /// The highest limit that a member with a lease reports.
    limit: u64,
    /// What the members without a lease may admit in addition.
    unleased: u64,
    /// The most requests in the service.
    peak: u64,
    reason: String,
}

impl Run {
    fn capacity(&self) -> f64 {
        self.workers as f64 / self.service_time.as_secs_f64()
    }

    /// The last second, and the load after [`CALM`] as a multiple of the capacity.
    fn shape(&self) -> (u32, f64) {
        match self.scenario {
            Scenario::Healthy | Scenario::Mixed => (REPAIR, 0.7),
            Scenario::Overload => (CALM + self.overload_seconds, 3.0),
            Scenario::Halved | Scenario::Errors => (END, 1.5),
            Scenario::RetryStorm => (END, 0.7),
            _ => (REPAIR, 2.0),
        }
    }

    /// Runs it, and returns its report.
    pub async fn measure(&self, binaries: &Path) -> Result<String> {
        let mut limiter = (self.system == System::Ours)
            .then(|| Limiter::start(binaries))
            .transpose()?;
        let service = ModelService::start(self.workers, self.service_time)?;
        let timeout = Duration::from_secs(2).max(20 * self.service_time);
        let mut gateways = Vec::new();
        for (index, share) in self.scenario.gateway_shares().iter().enumerate() {
            let mut config = EnvoyConfig::on_loopback(service.address, Vec::new());
            let mut filters = Vec::from_iter(self.system.builtin_filter());
            if let Some(limiter) = &mut limiter {
                limiter.protection.fails_open = self.scenario != Scenario::KilledClosed;
                (filters, config.members) =
                    (limiter.protection.filters(None)?, limiter.addresses());
                if matches!(
                    self.scenario,
                    Scenario::Even | Scenario::Uneven | Scenario::CutOff
                ) {
                    config.members = vec![config.members.remove(index)];
                }
            }
            let mut bootstrap = config.bootstrap(filters);
            // Envoy times out before the client does, because admission_control reacts only to errors.
            bootstrap.pointer_mut(ROUTE).context("no route")?["timeout"] =
                format!("{:.3}s", 0.9 * timeout.as_secs_f64()).into();
            gateways.push((Envoy::start(envoy()?, bootstrap).await?, *share));
        }
        let (tenth, capacity) = match self.scenario {
            Scenario::Mixed => ("/slow", self.capacity() / 1.9),
            _ => (TOP, self.capacity()),
        };
        let (end, factor) = self.shape();
        let load = Load {
            gateways: gateways
                .iter()
                .map(|(envoy, share)| (envoy.address, *share))
                .collect(),
            paths: vec![(tenth, 0.1), ("/", 0.9)],
            phases: vec![
                (CALM.into(), 0.7 * capacity),
                ((end - CALM).into(), factor * capacity),
            ],
            timeout,
            attempts: if self.scenario == Scenario::RetryStorm {
                4
            } else {
                1
            },
        };
        let mut pids: Vec<i32> = gateways.iter().map(|(envoy, _)| envoy.pid()).collect();
        if let Some(limiter) = &limiter {
            pids.extend(limiter.members.iter().map(|it| it.pid));
        }
        let cpu_before = usage::cpu(&pids)?;
        let (samples, seconds) = tokio::join!(
            load.run(),
            self.inject_and_observe(&service, limiter.as_ref())
        );
        // The CPU time of a killed member cannot be read.
        let cpu = if self.scenario.has_member_fault() {
            None
        } else {
            Some(usage::cpu(&pids)?.saturating_sub(cpu_before))
        };
        self.report(&samples, &seconds?, cpu)
    }

    async fn inject_and_observe(
        &self,
        service: &ModelService,
        limiter: Option<&Limiter>,
    ) -> Result<Vec<Observation>> {
        let (mut seconds, mut partitions) = (Vec::new(), Vec::new());
        let mut ticks = tokio::time::interval(Duration::from_secs(1));
        ticks.tick().await;
        for second in 1..=self.shape().0 {
            ticks.tick().await;
            let mut seen = Observation {
                peak: service.take_peak() as u64,
                ..Observation::default()
            };
            if let Some(limiter) = limiter {
                let views = limiter.views().await?;
                for view in views.iter().filter(|view| !view.is_null()) {
                    if view["leased"] == true {
                        seen.limit = seen.limit.max(view["limit"].as_u64().context("no limit")?);
                        seen.reason = view["reason"].to_string();
                    } else {
                        seen.unleased += view["share"].as_u64().context("no share")?;
                    }
                }
                if second == FAULT && self.scenario.has_member_fault() {
                    let is_coordinator =
                        |name: &str| views.iter().any(|view| view["coordinator"] == name);
                    let victim = limiter
                        .members
                        .iter()
                        .find(|it| is_coordinator(&it.name))
                        .context("no coordinator")?;
                    if self.scenario == Scenario::CutOff {
                        let others = limiter
                            .members
                            .iter()
                            .map(|it| it.address)
                            .filter(|it| *it != victim.address);
                        partitions.push(NetworkPartition::between(
                            victim.address,
                            &Vec::from_iter(others),
                        )?);
                    } else {
                        signal(victim.pid, Signal::KILL)?;
                    }
                }
            }
            seconds.push(seen);
            match (self.scenario, second) {
                (Scenario::Halved, FAULT) => service.set_workers(self.workers / 2),
                (Scenario::RetryStorm, FAULT) => service.set_workers(self.workers.div_ceil(4)),
                (Scenario::Halved | Scenario::RetryStorm, REPAIR) => {
                    service.set_workers(self.workers)
                }
                (Scenario::Errors, FAULT) => service.set_error_share(0.4),
                (Scenario::Errors, _) if second == FAULT + SETTLE => service.set_error_share(1.0),
                (Scenario::Errors, REPAIR) => service.set_error_share(0.0),
                _ => {}
            }
        }
        partitions
            .into_iter()
            .try_for_each(NetworkPartition::heal)?;
        Ok(seconds)
    }

    fn report(
        &self,
        samples: &[Sample],
        seconds: &[Observation],
        cpu: Option<Duration>,
    ) -> Result<String> {
        let end = self.shape().0;
        let of = |range: Range<u32>, path| {
            Summary::of(samples, range.start.into()..range.end.into(), path)
        };
        let goodput = |range| 100.0 * of(range, "").goodput / self.capacity();
        let observed = |range: Range<u32>| seconds[range.start as usize..range.end as usize].iter();
        let max =
            |range, field: fn(&Observation) -> u64| observed(range).map(field).max().unwrap_or(0);
        let limit_at = |second: u32| median(observed(second - 3..second).map(|it| it.limit as f64));
        let (during, after) = (FAULT + SETTLE..REPAIR, REPAIR + SETTLE..END);
        let (mut report, limits) = match self.scenario {
            Scenario::Healthy | Scenario::Mixed => {
                let all = of(0..end, "");
                let text = format!(
                    "{:.2}% of {} not served, p99 {} ms",
                    100.0 * (1.0 - all.served),
                    all.sent,
                    all.percentile_ms(99, 1)
                );
                (text, format!("final limit {}", limit_at(end)))
            }
            Scenario::Overload => {
                let top = of(CALM..end, TOP);
                let text = format!(
                    "goodput {:.1}%; top priority {:.2}% served, p99 {} ms, calm p99 {} ms",
                    goodput(CALM..end),
                    100.0 * top.served,
                    top.percentile_ms(99, 1),
                    of(CALM / 3..CALM, TOP).percentile_ms(99, 1)
                );
                (text, format!("final limit {}", limit_at(end)))
            }
            Scenario::Halved => (
                format!(
                    "goodput from {SETTLE} s after each change {:.0}% of the half, then {:.0}%",
                    2.0 * goodput(during),
                    goodput(after)
                ),
                format!(
                    "limit {} before, {} and {} at {SETTLE} s after each change",
                    limit_at(FAULT),
                    limit_at(FAULT + SETTLE),
                    limit_at(REPAIR + SETTLE)
                ),
            ),
            Scenario::Errors | Scenario::RetryStorm => (
                format!(
                    "from {SETTLE} s after the repair, goodput {:.0}% and {:.1}% served",
                    goodput(after.clone()),
                    100.0 * of(after, "").served
                ),
                format!(
                    "highest limit {} before, {} during the fault",
                    max(FAULT - SETTLE..FAULT, |it| it.limit),
                    max(FAULT..REPAIR, |it| it.limit)
                ),
            ),
            _ => (
                format!(
                    "goodput {:.1}%, at most {} requests in the service",
                    goodput(FAULT..end),
                    max(FAULT..end, |it| it.peak)
                ),
                format!(
                    "highest limit {}, with unleased shares {}",
                    max(FAULT - 1..end, |it| it.limit),
                    max(FAULT - 1..end, |it| it.limit + it.unleased)
                ),
            ),
        };
        if self.system == System::Ours {
            write!(report, "; {limits}")?;
        }
        if let Some(cpu) = cpu {
            let cpu_us = cpu.as_secs_f64() * 1e6 / samples.len() as f64;
            write!(report, "; {cpu_us:.0} us of CPU per request, with Envoy's")?;
        }
        for (second, seen) in (0..).zip(seconds).filter(|_| self.has_trace) {
            let (all, top) = (of(second..second + 1, ""), of(second..second + 1, TOP));
            write!(
                report,
                "\n  {second} s: served {} shed {} top p99 {} peak {} limit {}+{} {}",
                all.goodput,
                all.shed,
                top.percentile_ms(99, 0),
                seen.peak,
                seen.limit,
                seen.unleased,
                seen.reason
            )?;
        }
        Ok(report)
    }
}
