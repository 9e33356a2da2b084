//! Uploads the local files that a spec names, and replaces each `inputs` by an `inputArchive`.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, Result, ensure};
use quorate_job_queue_files::{Exclude, pack};
use quorate_kind_clients::job_queue::client::{Client, is_workflow};
use serde::Deserialize;
use serde_json::Value;

/// Local paths, each with its name in the job's folder.
type Sources = Vec<(PathBuf, PathBuf)>;

/// Uploads the inputs of a job or a workflow. Relative paths start at `base`.
pub(super) async fn upload(
    client: &Client,
    spec: &mut Value,
    base: &Path,
    excludes: &[Exclude],
) -> Result<()> {
    let mut digests: BTreeMap<Sources, String> = BTreeMap::new();
    let defaults = spec["defaults"].clone();
    for job in jobs_of(spec).into_iter().filter(|job| job.is_object()) {
        let sources = take_sources(job, &defaults, base)?;
        if sources.is_empty() {
            continue;
        }
        if !digests.contains_key(&sources) {
            let mut archive =
                tempfile::NamedTempFile::new().context("cannot create a temporary file")?;
            let blob = pack(&sources, excludes, &mut archive)?;
            client
                .upload(&blob.sha256, archive.path())
                .await
                .context("cannot upload the input files")?;
            digests.insert(sources.clone(), blob.sha256);
        }
        job["inputArchive"] = digests[&sources].as_str().into();
    }
    ensure!(
        excludes.is_empty() || !digests.is_empty(),
        "--exclude needs --input, or `inputs` in the file"
    );
    Ok(())
}

/// A local file that a job's command names, if the job was sent without files.
pub(super) fn unsent_file(spec: &Value) -> Option<&str> {
    let words = spec["command"]
        .as_array()
        .filter(|_| spec["inputArchive"].is_null())?;
    let mut words = words.iter().filter_map(Value::as_str);
    words.find(|word| is_below(Path::new(word)) && Path::new(word).is_file())
}

/// The job itself, or a workflow's defaults and tasks.
fn jobs_of(spec: &mut Value) -> Vec<&mut Value> {
    if !is_workflow(spec) {
        return vec![spec];
    }
    let mut jobs = Vec::new();
    for (name, value) in spec.as_object_mut().into_iter().flatten() {
        match (name.as_str(), value) {
            ("tasks", Value::Array(tasks)) => jobs.extend(tasks),
            ("defaults", defaults) => jobs.push(defaults),
            _ => {}
        }
    }
    jobs
}

/// Removes `inputs` from a job. Returns its files, and its program if that is a local file.
fn take_sources(job: &mut Value, defaults: &Value, base: &Path) -> Result<Sources> {
    let [inputs, archive, image, working_dir, mut command] =
        ["inputs", "inputArchive", "image", "workingDir", "command"]
            .map(|name| job.get(name).unwrap_or(&defaults[name]).clone());
    if job
        .as_object_mut()
        .and_then(|job| job.remove("inputs"))
        .is_some()
    {
        ensure!(
            job["inputArchive"].is_null(),
            "inputs: cannot be combined with inputArchive"
        );
        // An empty list overrides the defaults too.
        job["inputArchive"] = Value::Null;
    } else if !archive.is_null() {
        return Ok(Vec::new());
    }
    let paths = Option::<Vec<PathBuf>>::deserialize(inputs)
        .ok()
        .filter(|paths| paths.iter().flatten().all(|path| path != Path::new("")))
        .context("inputs: must be a list of local paths, as in [run.sh, data]")?;
    let mut sources: Sources = paths
        .iter()
        .flatten()
        .map(|path| (base.join(path), name_in_job(path)))
        .collect();

    let working_dir = Path::new(working_dir.as_str().unwrap_or_default());
    let program = command[0]
        .as_str()
        .filter(|it| it.contains('/') && !it.starts_with('/'));
    // With an image or an absolute working directory, the path names a file on the node.
    let Some(program) = program.filter(|_| image.is_null() && is_below(working_dir)) else {
        return Ok(sources);
    };
    let (program, in_job) = (
        PathBuf::from(program),
        normalize(&working_dir.join(program)),
    );
    let is_sent = sources.iter().any(|(path, name)| {
        in_job == *name
            || in_job
                .strip_prefix(name)
                .is_ok_and(|rest| is_below(rest) && path.join(rest).is_file())
    });
    let local = [base.join(&in_job), base.join(&program)]
        .into_iter()
        .find(|path| path.is_file());
    match local.filter(|_| !is_sent) {
        Some(local) if is_below(&in_job) => sources.push((local, in_job)),
        Some(local) => {
            let name = name_in_job(&in_job);
            command[0] = format!("./{}", name.display()).into();
            job["command"] = command;
            sources.push((local, working_dir.join(name)));
        }
        None => {}
    }
    Ok(sources)
}

/// A path below the base keeps its form. Any other keeps only its last component.
fn name_in_job(path: &Path) -> PathBuf {
    let path = normalize(path);
    if is_below(&path) {
        path
    } else {
        path.file_name().unwrap_or_default().into()
    }
}

/// Resolves `.` and `..` lexically.
fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if normal.file_name().is_some() => _ = normal.pop(),
            _ => normal.push(part),
        }
    }
    normal
}

fn is_below(path: &Path) -> bool {
    path.is_relative() && path.components().all(|part| part != Component::ParentDir)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_local_program_joins_the_inputs_unless_it_is_on_the_node() {
        let base = tempfile::tempdir().unwrap();
        std::fs::write(base.path().join("run.sh"), "").unwrap();
        let defaults = json!({ "command": ["./run.sh"], "inputs": ["./data/a"] });
        for (mut job, expected) in [
            (json!({}), "data/a run.sh"),
            (json!({ "inputs": ["/x/b", "../c"] }), "b c run.sh"),
            (json!({ "inputs": ["/x/run.sh"] }), "run.sh"),
            (json!({ "inputs": [], "workingDir": "w" }), "w/run.sh"),
            (
                json!({ "command": ["../run.sh"], "workingDir": "w" }),
                "data/a run.sh",
            ),
            (json!({ "workingDir": "/shared" }), "data/a"),
            (json!({ "image": "tool" }), "data/a"),
            (json!({ "inputArchive": "00" }), ""),
        ] {
            let sources = take_sources(&mut job, &defaults, base.path()).unwrap();
            let names: Vec<_> = sources
                .iter()
                .map(|(_, name)| name.to_str().unwrap())
                .collect();
            assert_eq!(names.join(" "), expected, "{job}");
        }
    }
}
