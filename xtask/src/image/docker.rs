//! Checks that the Dockerfile and kind-config.yaml agree with the sources whose values they repeat.

use quorate_cluster::archive::PATH;
use quorate_plan::USER;
use serde_json::Value;

fn read(path: &str) -> String {
    std::fs::read_to_string(crate::root().unwrap().join(path)).unwrap()
}

#[test]
fn the_dockerfile_matches_the_toolchain_and_xtask_image() {
    let dockerfile = read("Dockerfile").replace("$PROFILE", "release");
    for start in [
        format!("FROM rust:{}", env!("CARGO_PKG_RUST_VERSION")),
        "ARG PROFILE=release\n".to_owned(),
        format!("USER {USER}:{USER}\n"),
        format!("ENV PATH={PATH}\n"),
    ] {
        assert!(dockerfile.contains(&format!("\n{start}")), "no {start}");
    }
    let commands = dockerfile.lines().filter(|line| !line.starts_with('#'));
    let mut commands = commands.filter_map(|line| line.split_once("cargo xtask "));
    let arguments = commands.next().unwrap().1.split_whitespace();
    let line = ["cargo xtask"].into_iter().chain(arguments);
    <crate::Xtask as clap::Parser>::try_parse_from(line).unwrap();
}

#[test]
fn the_workflows_build_in_the_image_of_the_dockerfile() {
    let dockerfile = read("Dockerfile");
    for workflow in ["checks", "nightly", "release"] {
        let text = read(&format!(".github/workflows/{workflow}.yml"));
        let images = Vec::from_iter(text.split_whitespace().filter(|it| it.starts_with("rust:")));
        assert!(!images.is_empty(), "{workflow}");
        for image in images {
            assert!(dockerfile.contains(&format!("FROM {image} ")), "{workflow}");
        }
    }
}

/// kind publishes images of only some patch releases.
#[test]
fn kind_runs_a_pinned_image_of_the_minor_version_of_xtask_cluster() {
    let modules = read("xtask/modules/kubernetes/go.mod");
    let (_, version) = modules.split_once("k8s.io/kubernetes v").unwrap();
    let version = version.split_whitespace().next().unwrap();
    let (minor, _) = version.rsplit_once('.').unwrap();
    let kind: Value = serde_saphyr::from_str(&read("kind-config.yaml")).unwrap();
    let image = kind["nodes"][0]["image"].as_str().unwrap();
    let (tag, digest) = image.split_once("@sha256:").unwrap();
    assert!(tag.starts_with(&format!("kindest/node:v{minor}.")), "{tag}");
    assert_eq!(digest.len(), 64);
    for node in kind["nodes"].as_array().unwrap() {
        assert_eq!(node["image"], image);
    }
}
