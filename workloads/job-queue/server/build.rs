//! Generates the gRPC client and server of the agent protocol. The messages come from the core crate.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=../core/proto/agent.proto");
    tonic_prost_build::configure()
        .build_transport(false)
        .extern_path(".quorate.jobqueue.v1", "::quorate_job_queue_core::proto")
        .compile_fds(protox::compile(["agent.proto"], ["../core/proto"])?)?;
    Ok(())
}
