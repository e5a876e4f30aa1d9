# Scrapes agents that have TLS and ACLs. See docs/reference/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [pharos-alerts.yml]

scrape_configs:
  # The alert rules and the dashboard expect these job names.
  - job_name: pharos
    metrics_path: /v1/agent/metrics
    params: { format: [prometheus] }
    scheme: https
    tls_config:
      ca_file: pharos-ca.pem
      cert_file: pharos-cert.pem
      key_file: pharos-key.pem
      # Every certificate that Pharos creates is valid for this name, but not every one for its agent's address.
      server_name: localhost
    authorization:
      credentials_file: pharos-token
    # One entry for each datacenter, with its servers and client agents.
    static_configs:
      - targets: ["10.0.0.1:8501", "10.0.0.2:8501", "10.0.0.3:8501"]
        labels: { datacenter: dc1 }

  - job_name: pharos-services
    metrics_path: /v1/prometheus/services
    scheme: https
    tls_config:
      ca_file: pharos-ca.pem
      cert_file: pharos-cert.pem
      key_file: pharos-key.pem
      server_name: localhost
    authorization:
      credentials_file: pharos-token
    # One entry for each datacenter, with its servers only.
    static_configs:
      - targets: ["10.0.0.1:8501", "10.0.0.2:8501", "10.0.0.3:8501"]
        labels: { datacenter: dc1 }
