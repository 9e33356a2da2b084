//! Build script of the RateLimiter benchmark's helper program: compiles the same protobuf files as the RateLimiter server.

const PROTO: &str = "../../../../../workloads/rate-limiter/server/proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed={PROTO}");
    let configure = tonic_prost_build::configure;
    let files = protox::compile(["batch.proto"], [PROTO])?;
    configure()
        .extern_path(".envoy.service.ratelimit.v3", "crate::envoy")
        .compile_fds(files)?;
    // The members' copy has an empty stub for this file, so it is replaced here.
    configure().compile_fds(protox::compile(["rls.proto"], [PROTO])?)?;
    Ok(())
}
