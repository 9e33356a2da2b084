//! Compiles the messages in `proto` without an installed protoc.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    // The server generates the service, so that this crate does not link tonic.
    tonic_prost_build::configure()
        .build_server(false)
        .build_client(false)
        .bytes(".")
        .btree_map(".")
        .type_attribute("ProcessId", "#[derive(PartialOrd, Ord)]")
        .compile_fds(protox::compile(["agent.proto", "log.proto"], ["proto"])?)?;
    Ok(())
}
