//! Compiles the files of `proto` without an installed protoc, and keeps what gRPC's own tools are told of them.

use std::path::PathBuf;

use prost::Message;

const ENVOY: &str = ".envoy.service.ratelimit.v3";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let files = protox::compile(["rls.proto", "batch.proto"], ["proto"])?;
    let told = PathBuf::from(std::env::var("OUT_DIR")?).join("services.bin");
    std::fs::write(told, files.encode_to_vec())?;
    // Calls are read by our own code, and nothing here asks another limiter.
    let configure = || {
        tonic_prost_build::configure()
            .build_server(false)
            .build_client(false)
    };
    configure()
        .extern_path(ENVOY, "crate::proto")
        .compile_fds(files)?;
    // What was left out there has an empty file, and gets its own here.
    configure().compile_fds(protox::compile(["rls.proto"], ["proto"])?)?;
    Ok(())
}
