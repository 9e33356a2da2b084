# Envoy in front of an upstream. Each value of the header x-user is a descriptor.
static_resources:
  listeners:
    - address: { socket_address: { address: 127.78.4.1, port_value: 10000 } }
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: shop
                use_remote_address: true
                route_config:
                  virtual_hosts:
                    - name: shop
                      domains: ["*"]
                      routes:
                        - match: { prefix: /tokens }
                          route: { cluster: upstream, prefix_rewrite: /shop.txt }
                          typed_per_filter_config:
                            envoy.filters.http.ratelimit:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                - actions: [{ request_headers: { header_name: x-user, descriptor_key: tokens } }]
                                  hits_addend: { number: 0 }
                                - actions: [{ request_headers: { header_name: x-user, descriptor_key: tokens } }]
                                  hits_addend: { number: 600 }
                                  apply_on_stream_done: true
                        - match: { prefix: /group }
                          route: { cluster: upstream, prefix_rewrite: /shop.txt }
                          typed_per_filter_config:
                            envoy.filters.http.ratelimit:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                - actions: [{ request_headers: { header_name: x-user, descriptor_key: group } }]
                                - actions:
                                    - { request_headers: { header_name: x-user, descriptor_key: group } }
                                    - { generic_key: { descriptor_key: special, descriptor_value: vip } }
                        - match: { prefix: /masked }
                          route: { cluster: upstream, prefix_rewrite: /shop.txt }
                          typed_per_filter_config:
                            envoy.filters.http.ratelimit:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                - actions: [{ masked_remote_address: { v4_prefix_mask_len: 24 } }]
                        - match: { prefix: / }
                          route:
                            cluster: upstream
                            rate_limits:
                              - actions: [{ request_headers: { header_name: x-user, descriptor_key: user } }]
                http_filters:
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: shop
                      failure_mode_deny: true
                      timeout: 5s
                      enable_x_ratelimit_headers: DRAFT_VERSION_03
                      rate_limit_service:
                        transport_api_version: V3
                        grpc_service: { envoy_grpc: { cluster_name: limiter } }
                  - name: envoy.filters.http.router
                    typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }
  clusters:
    - name: upstream
      load_assignment:
        cluster_name: upstream
        endpoints: [{ lb_endpoints: [{ endpoint: { address: { socket_address: { address: 127.78.4.1, port_value: 10001 } } } }] }]
    - name: limiter
      health_checks:
        - timeout: 5s
          interval: 1s
          unhealthy_threshold: 1
          healthy_threshold: 1
          grpc_health_check: { service_name: envoy.service.ratelimit.v3.RateLimitService }
      common_lb_config: { healthy_panic_threshold: { value: 0 } }
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config: { http2_protocol_options: {} }
      load_assignment:
        cluster_name: limiter
        endpoints: [{ lb_endpoints: [{ endpoint: { address: { socket_address: { address: LIMITER, port_value: 8081 } } } }] }]
