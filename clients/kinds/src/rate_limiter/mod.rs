//! A RateLimiter's administrator token, and Envoy in front of it: its configuration, and what the
//! demo, the tests and the benchmark need to overload a service through it.

mod envoy_config;
mod envoy_gateway;
mod envoy_process;
mod load;
mod model_service;
mod protection;
mod token;

pub use envoy_config::{Address, EnvoyConfig, http_filter};
pub use envoy_gateway::GatewayTarget;
pub use envoy_process::Envoy;
pub use load::{Load, Sample, Summary};
pub use model_service::ModelService;
pub use protection::{PASSWORD_VARIABLE, Protection};
pub use token::admin_token;
