//! Compiles the files in `proto` without an installed protoc, and saves their descriptors.

use std::path::PathBuf;

use prost::Message;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let files = protox::compile(
        [
            "auth.proto",
            "election.proto",
            "import.proto",
            "lock.proto",
            "maintenance.proto",
        ],
        ["proto"],
    )?;
    let descriptor_path = PathBuf::from(std::env::var("OUT_DIR")?).join("descriptors.bin");
    std::fs::write(descriptor_path, files.encode_to_vec())?;
    // Only messages are generated, so that this crate does not link tonic.
    tonic_prost_build::configure()
        .build_server(false)
        .build_client(false)
        .bytes(".")
        .compile_fds(files)?;
    Ok(())
}
