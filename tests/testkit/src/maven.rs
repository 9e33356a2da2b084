//! Downloads Java programs with Maven, and runs them.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// The folder with the jars of these artifacts and their dependencies, cached under `name`.
/// An artifact may end in `:classifier`.
///
/// # Errors
/// Maven is missing, or the download fails.
pub fn maven_libraries(
    name: &str,
    group: &str,
    artifacts: &[&str],
    version: &str,
) -> Result<PathBuf> {
    let folder = crate::command::cache()?.join(format!("tools/{name}-{version}"));
    let libraries = folder.join("libraries");
    if libraries.is_dir() {
        return Ok(libraries);
    }
    std::fs::create_dir_all(&folder)?;
    let dependency = |artifact: &&str| {
        let (artifact, classifier) = artifact.split_once(':').unwrap_or((artifact, ""));
        format!(
            "<dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId><version>{version}</version><classifier>{classifier}</classifier></dependency>"
        )
    };
    let dependencies: String = artifacts.iter().map(dependency).collect();
    let project = format!(
        "<project xmlns=\"http://maven.apache.org/POM/4.0.0\"><modelVersion>4.0.0</modelVersion><groupId>dev.quorate</groupId>\
         <artifactId>peer</artifactId><version>1</version><dependencies>{dependencies}</dependencies></project>"
    );
    let file = folder.join("pom.xml");
    std::fs::write(&file, project)?;
    let part = folder.join("part");
    let mut maven = Command::new("mvn");
    maven.args(["-q", "-B", "-f"]).arg(file);
    maven.args(["dependency:copy-dependencies", "-DincludeScope=runtime"]);
    maven.arg(format!("-DoutputDirectory={}", part.display()));
    run_command("Maven", maven)?;
    std::fs::rename(part, &libraries)?;
    Ok(libraries)
}

pub(crate) fn run_command(name: &str, mut command: Command) -> Result<String> {
    let ended = command.output().with_context(|| name.to_owned())?;
    let stdout = String::from_utf8_lossy(&ended.stdout).into_owned();
    let stderr = String::from_utf8_lossy(&ended.stderr);
    ensure!(ended.status.success(), "{name}: {stdout}{stderr}");
    Ok(stdout)
}
