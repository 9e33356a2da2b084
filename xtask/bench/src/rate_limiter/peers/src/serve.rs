//! Two baselines for the RateLimiter benchmark, served over Envoy's rate limit protocol: Limitador's library, and a service that
//! allows everything.

use std::collections::HashMap;
use std::net::SocketAddr;

use anyhow::{Result, anyhow};
use limitador::RateLimiter;
use limitador::limit::{Context, Limit, Namespace};
use tonic::transport::Server;
use tonic::{Request, Response, Status};

use crate::envoy::rate_limit_response::{Code, DescriptorStatus};
use crate::envoy::rate_limit_service_server::{RateLimitService, RateLimitServiceServer};
use crate::envoy::{RateLimitRequest, RateLimitResponse};

/// Serves for ever.
pub async fn run(address: SocketAddr, limiter: impl RateLimitService) -> Result<()> {
    let service = RateLimitServiceServer::new(limiter);
    Server::builder()
        .add_service(service)
        .serve(address)
        .await?;
    Ok(())
}

/// Allows every request.
pub struct AllowAll;

fn answer(code: Code, count: usize) -> Response<RateLimitResponse> {
    let status = DescriptorStatus {
        code: code.into(),
        ..DescriptorStatus::default()
    };
    Response::new(RateLimitResponse {
        overall_code: code.into(),
        statuses: vec![status; count],
        ..RateLimitResponse::default()
    })
}

#[tonic::async_trait]
impl RateLimitService for AllowAll {
    async fn should_rate_limit(
        &self,
        request: Request<RateLimitRequest>,
    ) -> Result<Response<RateLimitResponse>, Status> {
        Ok(answer(Code::Ok, request.get_ref().descriptors.len()))
    }
}

/// Limitador with in-memory counters, called as its own server calls it.
pub struct Limitador(RateLimiter);

impl Limitador {
    /// Creates it with this many rules, one per path.
    pub fn new(rules: u32, counters: u64) -> Result<Self> {
        let limiter = RateLimiter::new(counters);
        for rule in 0..rules {
            let condition = format!("descriptors[0].path == '/{rule}'");
            let condition = condition.try_into().map_err(|error| anyhow!("{error}"))?;
            let by = "descriptors[0].user".try_into();
            let by = by.map_err(|error| anyhow!("{error}"))?;
            let limit = Limit::new("shop", 1_000_000_000, 3600, vec![condition], vec![by]);
            limiter.add_limit(limit);
        }
        Ok(Self(limiter))
    }
}

#[tonic::async_trait]
impl RateLimitService for Limitador {
    async fn should_rate_limit(
        &self,
        request: Request<RateLimitRequest>,
    ) -> Result<Response<RateLimitResponse>, Status> {
        let request = request.into_inner();
        let count = request.descriptors.len();
        let values = request.descriptors.into_iter().map(|descriptor| {
            let entries = descriptor.entries.into_iter();
            entries.map(|entry| (entry.key, entry.value)).collect()
        });
        let values: Vec<HashMap<String, String>> = values.collect();
        let mut context = Context::default();
        context.list_binding("descriptors".to_owned(), values);
        let namespace = Namespace::from(request.domain);
        let hits = u64::from(request.hits_addend.max(1));
        let checked = self
            .0
            .check_rate_limited_and_update(&namespace, &context, hits);
        let checked = checked.map_err(|error| Status::internal(error.to_string()))?;
        Ok(match checked.limited {
            true => answer(Code::OverLimit, count),
            false => answer(Code::Ok, count),
        })
    }
}
