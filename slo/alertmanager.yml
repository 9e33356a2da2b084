# An Alertmanager configuration under which one outage sends one page, and that page names the cause.
# Give the receivers your integrations. docs/operate/alerting.md explains the routes.
route:
  receiver: tickets
  # `cluster` keeps resources apart if several clusters share this Alertmanager.
  group_by: [cluster, resource]
  group_wait: 5m
  group_interval: 30m
  repeat_interval: 24h
  routes:
    # A route like this one for each team, which resources name in spec.monitoring.alertLabels.
    - matchers: [severity="page", team="example"]
      receiver: example-pages
      routes: &pages
        - matchers: [alertname=~"QuorateDown|QuorateDataReset"]
          group_wait: 10s
          group_interval: 5m
          repeat_interval: 4h
        # Each later route waits until an alert of an earlier one can have arrived to inhibit it.
        # A failed scrape of the operator delays QuorateDown by a minute.
        - matchers: [objective=""]
          group_wait: 90s
          group_interval: 5m
          repeat_interval: 4h
        - matchers: [objective!=""]
          group_wait: 2m
          group_interval: 5m
          repeat_interval: 4h
    - matchers: [severity="page"]
      receiver: pages
      routes: *pages

inhibit_rules:
  # Nothing serves, which explains every other alert but a loss of data.
  - source_matchers: [alertname="QuorateDown"]
    target_matchers: [alertname=~"Quorate.+", alertname!~"QuorateDown|QuorateDataReset"]
    equal: [cluster, resource]
  - source_matchers: [alertname="QuorateNoLeader"]
    target_matchers:
      - alertname=~"QuorateDataOffline|QuorateRangesUnavailable|QuorateStreamHalted|QuorateMembersMissing|QuorateDegraded"
    equal: [cluster, resource]
  # The burn-rate alerts, which have the label `objective`, report only symptoms.
  - source_matchers:
      - alertname=~"QuorateNoLeader|QuorateDataOffline|QuorateRangesUnavailable|QuorateStreamHalted|QuorateDiskFull"
    target_matchers: [alertname=~"Quorate.+", objective!=""]
    equal: [cluster, resource]
  - source_matchers: [alertname=~"Quorate.+", objective!="", severity="page"]
    target_matchers: [alertname=~"Quorate.+", severity="ticket"]
    equal: [cluster, resource, class, objective]

receivers:
  - name: tickets
  - name: pages
  - name: example-pages
