# promtool tests of the example RaftCluster's rules together with the operator's, at their real
# evaluation interval. Each value is a scrape, 30 s after the one before.
rule_files: [raft-cluster.yaml, operator.yaml]
evaluation_interval: 30s
tests:
  - name: an outage pages after 30 s, and once, although its reason changes and the operator fails over
    interval: 30s
    input_series:
      - series: 'quorate_operator_resource_availability{namespace="quorate-system",pod="quorate-operator-a",resource="RaftCluster default/demo",state="Serving",reason="AsSpecified"}'
        values: 1 1 stale
      - series: 'quorate_operator_resource_availability{namespace="quorate-system",pod="quorate-operator-a",resource="RaftCluster default/demo",state="Down",reason="MemberUnavailable"}'
        values: _ _ 1 stale
      - series: 'quorate_operator_resource_availability{namespace="quorate-system",pod="quorate-operator-a",resource="RaftCluster default/demo",state="Down",reason="NoLeader"}'
        values: _ _ _ 1 stale
      - series: 'quorate_operator_resource_availability{namespace="quorate-system",pod="quorate-operator-b",resource="RaftCluster default/demo",state="Down",reason="NoLeader"}'
        values: _ _ _ _ _ _ 1 stale
      - series: 'quorate_operator_resource_availability{namespace="quorate-system",pod="quorate-operator-b",resource="RaftCluster default/demo",state="Serving",reason="AsSpecified"}'
        values: _ _ _ _ _ _ _ 1
    promql_expr_test:
      - { eval_time: 1m, expr: &pages 'count by (alertname, kind) (ALERTS{alertstate="firing",severity="page"})' }
      - { eval_time: 1m30s, expr: *pages, exp_samples: &down [{ labels: '{alertname="QuorateDown",kind="RaftCluster"}', value: 1 }] }
      - { eval_time: 2m30s, expr: *pages, exp_samples: *down }
      - { eval_time: 3m, expr: *pages, exp_samples: *down }
      - { eval_time: 3m30s, expr: *pages }

  - name: a failover of the operator pages nobody, also just after a short outage
    interval: 30s
    input_series:
      - { series: &member 'quorate_build_info{namespace="default",pod="demo-rcl-0"}', values: 1x40 }
      - series: &serving 'quorate_operator_resource_availability{namespace="quorate-system",pod="quorate-operator-a",resource="RaftCluster default/demo",state="Serving"}'
        values: 1 stale
      - series: &is_down 'quorate_operator_resource_availability{namespace="quorate-system",pod="quorate-operator-a",resource="RaftCluster default/demo",state="Down"}'
        values: _ 1 stale
    promql_expr_test:
      - { eval_time: 3m, expr: &ever 'max_over_time(ALERTS{alertstate="firing",severity="page"}[1h])' }

  - name: a resource that starts slowly does not page, first without members and then without a leader
    interval: 30s
    input_series:
      - series: 'quorate_operator_resource_availability{namespace="quorate-system",pod="quorate-operator-a",resource="RaftCluster default/demo",state="Starting"}'
        values: 1x18
      - { series: *member, values: _x13 1x5 }
      - { series: 'quorate_group_groups_led{namespace="default",pod="demo-rcl-0"}', values: _x13 0x5 }
    promql_expr_test:
      - { eval_time: 9m, expr: *ever }

  - name: a symptom that outlasts the outage by a scrape resolves with it, and pages again only if it persists
    interval: 30s
    input_series:
      - { series: *member, values: 1x20 }
      - { series: *serving, values: 1 stale _x5 1x13 }
      - { series: *is_down, values: _ 1x5 stale }
      - { series: 'quorate_group_groups_led{namespace="default",pod="demo-rcl-0"}', values: 1 0x19 }
    promql_expr_test:
      - eval_time: 3m
        expr: &no_leader 'count(ALERTS{alertname="QuorateNoLeader",alertstate="firing"})'
        exp_samples: [{ labels: "{}", value: 1 }]
      - { eval_time: 3m30s, expr: *no_leader }
      - { eval_time: 7m, expr: *no_leader, exp_samples: [{ labels: "{}", value: 1 }] }

  - name: failures that end with the outage do not page again, and spend the budget once
    interval: 30s
    input_series:
      - { series: *member, values: 1x40 }
      - { series: *serving, values: 1x10 stale _x3 1x25 }
      - { series: *is_down, values: _x11 1x3 stale }
      - series: &served 'quorate_http_requests_total{namespace="default",pod="demo-rcl-0",listener="client",method="GET",status="2xx"}'
        values: 0+100x10 1000x3 1100+100x25
      - series: &failed 'quorate_http_requests_total{namespace="default",pod="demo-rcl-0",listener="client",method="GET",status="5xx"}'
        values: 0x10 100+100x3 400x25
    promql_expr_test:
      - eval_time: 7m
        expr: &requests_fail 'count(ALERTS{alertname="QuorateRequestsFail",severity="page"})'
        exp_samples: &one [{ labels: "{}", value: 1 }]
      - { eval_time: 20m, expr: 'max_over_time(ALERTS{alertstate="firing",severity="page"}[12m45s])' }
      # The outage took a tenth of the time, and a tenth of the requests failed.
      - eval_time: 20m
        expr: 'round(10 * sum(quorate:failures:ratio1h{class="read",objective="availability"}))'
        exp_samples: *one

  - name: failures that go on after the outage page
    interval: 30s
    input_series:
      - { series: *member, values: 1x40 }
      - { series: *serving, values: 1 stale _x3 1x35 }
      - { series: *is_down, values: _ 1x3 stale }
      - { series: *served, values: 0+100x40 }
      - { series: *failed, values: 0+100x40 }
    promql_expr_test:
      - { eval_time: 9m, expr: *requests_fail, exp_samples: *one }
