{{- with (.Values.metrics).podMonitor }}
{{- if .enabled }}
{{- $name := include "pharos.name" $ }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "pharos.metadata" (list $ "metrics" .) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- omit (include "pharos.selector" (list $ "any") | fromYaml) "app.kubernetes.io/component" | toYaml | nindent 6 }}
  podMetricsEndpoints:
    # Servers and agents, with the labels that the alert rules and the dashboard expect.
    - port: http
      path: /v1/agent/metrics
      params: {format: [prometheus]}
      interval: {{ .interval | default "15s" }}
      authorization:
        credentials: {name: {{ $name }}-metrics, key: token}
      relabelings:
        - {action: replace, targetLabel: job, replacement: pharos}
        - {action: replace, targetLabel: datacenter, replacement: {{ quote $.Values.datacenter }}}
    # The health of services, from the servers only.
    - port: http
      path: /v1/prometheus/services
      interval: {{ .interval | default "15s" }}
      authorization:
        credentials: {name: {{ $name }}-metrics, key: token}
      relabelings:
        - {action: keep, sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component], regex: server}
        - {action: replace, targetLabel: job, replacement: pharos-services}
        - {action: replace, targetLabel: datacenter, replacement: {{ quote $.Values.datacenter }}}
    # The sync.
    - port: metrics
      interval: {{ .interval | default "15s" }}
{{- end }}
{{- end }}
