//! gRPC health checking for load balancers, and reflection for tools such as grpcurl and ghz.

use std::time::Duration;

use axum::Router;
use quorate_server_base::health::StatusSource;
use quorate_server_base::surface::Surface;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic_health::ServingStatus;
pub use tonic_health::server::HealthReporter;
use tonic_health::server::HealthService;
use tonic_reflection::server::Builder;

/// Health and reflection requests hold only a name. tonic's default would allow 4 MiB per call.
const MAX_TOOL_MESSAGE_BYTES: usize = 1024;
/// How often readiness is copied to the gRPC health service.
const HEALTH_POLL_INTERVAL: Duration = Duration::from_millis(100);

const HEALTH_ROUTE: &str = "/grpc.health.v1.Health/{*method}";
const REFLECTION_ROUTE: &str = "/grpc.reflection.v1.ServerReflection/{*method}";
const ALPHA_REFLECTION_ROUTE: &str = "/grpc.reflection.v1alpha.ServerReflection/{*method}";

/// Adds the [`routes`] to `surface`.
pub fn describe(surface: &mut Surface) {
    for path in [HEALTH_ROUTE, REFLECTION_ROUTE, ALPHA_REFLECTION_ROUTE] {
        surface.route("ANY", path);
    }
}

/// The health and reflection routes. Older tools know only reflection `v1alpha`.
pub fn routes(health: &HealthReporter, descriptors: &'static [u8]) -> anyhow::Result<Router> {
    let reflection_builder = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(descriptors)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let health = HealthService::from_health_reporter(health.clone());
    let health = tonic_health::pb::health_server::HealthServer::new(health);
    let health = health.max_decoding_message_size(MAX_TOOL_MESSAGE_BYTES);
    Ok(Router::new()
        .route_service(HEALTH_ROUTE, health)
        .route_service(
            REFLECTION_ROUTE,
            reflection_builder()
                .build_v1()?
                .max_decoding_message_size(MAX_TOOL_MESSAGE_BYTES),
        )
        .route_service(
            ALPHA_REFLECTION_ROUTE,
            reflection_builder()
                .build_v1alpha()?
                .max_decoding_message_size(MAX_TOOL_MESSAGE_BYTES),
        ))
}

/// Publishes the member's readiness as gRPC health until shutdown.
pub async fn report_health(
    mut health: HealthReporter,
    services: &[&str],
    member: impl StatusSource,
    stop: CancellationToken,
) {
    // The empty name stands for the whole server.
    let services = [&[""], services].concat();
    let mut last_status = None;
    while !stop.is_cancelled() {
        let status = match member.readiness() {
            Ok(()) => ServingStatus::Serving,
            Err(_) => ServingStatus::NotServing,
        };
        if last_status != Some(status) {
            last_status = Some(status);
            for service in &services {
                health.set_service_status(service, status).await;
            }
        }
        tokio::select! {
            () = stop.cancelled() => {}
            () = sleep(HEALTH_POLL_INTERVAL) => {}
        }
    }
    for service in &services {
        health
            .set_service_status(service, ServingStatus::NotServing)
            .await;
        // Ends open `Watch` streams, which would block the shutdown.
        health.clear_service_status(service).await;
    }
}
