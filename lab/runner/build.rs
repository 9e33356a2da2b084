//! Embeds every plan of examples/lab, so that a new plan needs no registration.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

const PLANS: &str = "../../examples/lab";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={PLANS}");
    let mut plans = Vec::new();
    for entry in fs::read_dir(PLANS)? {
        let entry = entry?;
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".yaml") {
            plans.push((name.to_owned(), fs::read_to_string(entry.path())?));
        }
    }
    plans.sort();
    fs::write(
        Path::new(&env::var("OUT_DIR")?).join("plans.rs"),
        format!("&{plans:?}"),
    )?;
    Ok(())
}
