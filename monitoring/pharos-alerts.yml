# Prometheus alert rules for Pharos. See docs/reference/monitoring.md.
# Targets need the job name "pharos" or "pharos-services", and a "datacenter" label.
# "critical" is meant for a pager, "warning" for a ticket.
groups:
  - name: pharos-scraping
    rules:
      - alert: PharosAgentDown
        expr: up{job="pharos"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is down, or refuses the scrape."
          runbook_url: docs/guides/troubleshooting.md#agent-down

      # Without these series, other alerts could not fire.
      - alert: PharosMetricsMissing
        expr: |
          absent(up{job="pharos"})
          or up{job="pharos", datacenter=""}
          or (
            up{job="pharos"} == 1
            unless (
              pharos_agent_sync_age_seconds and pharos_credentials_expiring and (
                pharos_replica_last_contact_seconds
                or (pharos_raft_leader and pharos_state_max_bytes
                    and consul_autopilot_healthy and consul_autopilot_failure_tolerance)
              )
            )
          )
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Alerts lack metrics or the datacenter label of {{ or $labels.instance \"all agents\" }}."
          runbook_url: docs/guides/troubleshooting.md#metrics-missing

  - name: pharos-servers
    rules:
      # Fires unless some agent proves that there is a leader, so also when no server can be scraped.
      - alert: PharosNoLeader
        expr: |
          count by (job, datacenter) (up{job="pharos"})
          unless count by (job, datacenter) (pharos_raft_has_leader == 1 or pharos_replica_last_contact_seconds < 10)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No agent in {{ $labels.datacenter }} reports a leader. Writes fail, and DNS answers are not updated."
          runbook_url: docs/guides/troubleshooting.md#no-leader

      # A server without a leader reports 0, so it is not asked. A single server never has any tolerance.
      - alert: PharosNoFailureTolerance
        expr: |
          max by (job, datacenter) (
            consul_autopilot_failure_tolerance and pharos_raft_has_leader == 1 and pharos_raft_voters > 1
          ) == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.datacenter }} loses quorum if one more server fails."
          runbook_url: docs/guides/troubleshooting.md#no-failure-tolerance

      # The leader also knows servers that have left service discovery, or that cannot use their disks.
      - alert: PharosServerUnhealthy
        expr: max by (job, datacenter) (consul_autopilot_healthy and pharos_raft_has_leader == 1) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A server in {{ $labels.datacenter }} is down, lagging or not a voter."
          runbook_url: docs/guides/troubleshooting.md#server-unhealthy

      # A rolling restart of five servers causes at most five elections.
      - alert: PharosFrequentElections
        expr: max by (job, datacenter) (increase(pharos_raft_leader_changes_total[15m])) > 6
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.datacenter }} has changed {{ printf \"%.0f\" $value }} times in 15 minutes."
          runbook_url: docs/guides/troubleshooting.md#frequent-elections

      - alert: PharosStateNearlyFull
        expr: max by (job, datacenter) (pharos_state_bytes / (pharos_state_max_bytes > 0)) > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The state of {{ $labels.datacenter }} is at {{ humanizePercentage $value }} of its limit."
          runbook_url: docs/guides/troubleshooting.md#state-nearly-full

      - alert: PharosStateNearlyFull
        expr: max by (job, datacenter) (pharos_state_bytes / (pharos_state_max_bytes > 0)) > 0.95
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The state of {{ $labels.datacenter }} is at {{ humanizePercentage $value }} of its limit, where registrations fail."
          runbook_url: docs/guides/troubleshooting.md#state-nearly-full

      - alert: PharosRequestsRefused
        expr: rate(pharos_memory_budget_refused_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses requests for lack of memory."
          runbook_url: docs/guides/troubleshooting.md#requests-refused

      # The servers have waited 20 seconds for the import already.
      - alert: PharosImportStopped
        expr: max by (job, datacenter, fault) (pharos_import_faults) > 0
        labels: { severity: warning }
        annotations:
          summary: "Data that pharos import copies to or from {{ $labels.datacenter }} is out of date: {{ $labels.fault }}."
          runbook_url: docs/guides/troubleshooting.md#import-stopped

  - name: pharos-services
    rules:
      # Only the server with the newest catalog counts, so one that is cut off neither causes nor hides the alert.
      - alert: PharosServiceDown
        expr: |
          max by (job, datacenter, service) (
            (
              pharos_service_instances{state="critical"} > 0
              unless ignoring (state) pharos_service_instances{state=~"passing|warning"} > 0
            )
            and on (job, datacenter, instance) topk by (job, datacenter) (1, pharos_services_index)
          )
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The service {{ $labels.service }} in {{ $labels.datacenter }} has no healthy instance."
          runbook_url: docs/guides/troubleshooting.md#service-down

      # The last condition is for a datacenter whose servers are scraped, but not for services.
      - alert: PharosServicesNotMonitored
        expr: |
          group by (datacenter) (pharos_services_hidden > 0)
          or group by (datacenter) (pharos_services_omitted > 0)
          or (group by (datacenter) (pharos_raft_leader{job="pharos"}) unless group by (datacenter) (pharos_services_index))
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus does not get the health of all services in {{ $labels.datacenter }}."
          runbook_url: docs/guides/troubleshooting.md#services-not-monitored

  - name: pharos-agents
    rules:
      - alert: PharosCatalogStale
        expr: pharos_replica_last_contact_seconds > 10 or pharos_raft_last_contact_seconds > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no contact with a leader, so its answers may be outdated."
          runbook_url: docs/guides/troubleshooting.md#catalog-stale

      # -1 means never.
      - alert: PharosNotSynced
        expr: pharos_agent_sync_age_seconds > 300 or pharos_agent_sync_age_seconds == -1 or pharos_agent_sync_denied == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write its services and checks to the catalog."
          runbook_url: docs/guides/troubleshooting.md#not-synced

      - alert: PharosDiskFailing
        expr: |
          increase(pharos_raft_disk_full_total[15m]) > 0
          or increase(pharos_raft_snapshots_failed_total[15m]) > 0
          or increase(pharos_replica_keep_failures_total[15m]) > 0
          or increase(pharos_parts_keep_failures_total[15m]) > 0
          or increase(pharos_disk_write_failures_total[15m]) > 0
          or increase(pharos_disk_dropped_writes_total[15m]) > 0
          or min_over_time(pharos_disk_slow[5m]) > 0
          or max_over_time(pharos_raft_storing[1m]) == 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory, or only slowly."
          runbook_url: docs/guides/troubleshooting.md#disk-failing

      # The agent decides when to warn, from each credential's lifetime.
      - alert: PharosCredentialExpiring
        expr: pharos_credentials_expiring > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A certificate, token or DNSSEC key of {{ $labels.instance }} expires soon."
          runbook_url: docs/guides/troubleshooting.md#credential-expiring

      - alert: PharosCredentialExpiring
        expr: |
          min by (job, datacenter, instance) ({__name__=~"pharos_.+_expiry_seconds"}) < 2 * 86400
          and on (job, instance) pharos_credentials_expiring > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "A certificate, token or DNSSEC key of {{ $labels.instance }} has {{ humanizeDuration $value }} left."
          runbook_url: docs/guides/troubleshooting.md#credential-expiring

  - name: pharos-dns
    rules:
      # The second condition keeps a few failures on a quiet agent from counting.
      - alert: PharosServfailRatioHigh
        expr: |
          sum without (rcode) (rate(pharos_dns_replies_total{rcode="SERVFAIL"}[5m]))
          / sum without (rcode) (rate(pharos_dns_replies_total[5m])) > 0.1
          and sum without (rcode) (rate(pharos_dns_replies_total{rcode="SERVFAIL"}[5m])) > 0.1
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} answers {{ humanizePercentage $value }} of DNS queries with SERVFAIL."
          runbook_url: docs/guides/troubleshooting.md#servfail-ratio-high

      # An idle agent does not notice that a recursor is back, so the failures must be recent.
      - alert: PharosRecursorDown
        expr: |
          (pharos_upstream_down == 1 or max_over_time(pharos_upstream_failing[2m]) == 1)
          and increase(pharos_upstream_failures_total[5m]) > 0
          or pharos_upstream_looping == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The recursor {{ $labels.upstream }} does not answer {{ $labels.instance }}, or forwards back to it."
          runbook_url: docs/guides/troubleshooting.md#recursor-down

      # "for" is longer than the range, so one burst does not count.
      - alert: PharosQueriesDropped
        expr: |
          sum without (where) (rate(pharos_dns_shed_total[5m])) > 0.1
          or rate(pharos_dns_udp_kernel_dropped_total[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} drops {{ humanize $value }} DNS queries a second."
          runbook_url: docs/guides/troubleshooting.md#queries-dropped

      # An agent without a key has no expiry gauge either.
      - alert: PharosCannotSign
        expr: increase(pharos_dnssec_failures_total{reason="no_key"}[4m]) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no valid DNSSEC key, so validating resolvers reject its answers."
          runbook_url: docs/guides/troubleshooting.md#cannot-sign

      - alert: PharosZoneNotPublished
        expr: pharos_zone_problems > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot keep another name server up to date."
          runbook_url: docs/guides/troubleshooting.md#zone-not-published
