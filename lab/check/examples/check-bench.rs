//! Our side of `cargo xtask bench lab`: checks one file for linearizability, and prints what it took.

use std::fs::{self, File};
use std::io::BufReader;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use quorate_check::{Budget, Checker, run};
use quorate_history::{History, json};
use rustix::time::{ClockId, clock_gettime};

fn main() -> Result<()> {
    let [_, file, seconds, bytes] = &Vec::from_iter(std::env::args())[..] else {
        bail!("usage: check-bench FILE SECONDS BYTES");
    };
    let budget = Budget {
        time: Duration::from_secs(seconds.parse()?),
        memory: bytes.parse()?,
    };
    let history = History::read(BufReader::new(File::open(file)?))?;
    let cpu = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    let (started, cpu_before) = (Instant::now(), cpu()?);
    let result = run(&Checker::Linearizable, &history, &budget)?;
    let measurement = json!({
        "verdict": result.verdict,
        "wall": started.elapsed().as_secs_f64(),
        "cpu": (cpu()? - cpu_before).as_secs_f64(),
        "status": fs::read_to_string("/proc/self/status")?,
    });
    println!("{measurement}");
    eprintln!("{result}");
    Ok(())
}
