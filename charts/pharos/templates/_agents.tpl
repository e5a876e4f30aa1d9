{{/* What servers and client agents share. These take (list $ COMPONENT). */}}

{{/*
Agents do not leave on SIGTERM, which would remove their services during each update. A client's keyring file would outlive
the release on the node, and override the key of the next installation. The Secret has the default policy too, but a pod may
start before the Job has changed it.
*/}}
{{- define "pharos.config" -}}
{{- $top := first . }}
{{- $values := $top.Values }}
{{- $config := dict "data_dir" "/data" "datacenter" $values.datacenter "domain" $values.domain "recursors" $values.dns.recursors
  "retry_join" ($values.externalServers | default (list (printf "%s-server.%s.svc" (include "pharos.name" $top) $top.Release.Namespace)))
  "retry_interval" "5s" "leave_on_terminate" false }}
{{- if $values.secrets.create }}
{{- $_ := set $config "acl" (dict "default_policy" $values.acl.defaultPolicy) }}
{{- end }}
{{- $replicas := int $values.server.replicas }}
{{- $own := ternary
  (dict "server" true "bootstrap_expect" $replicas "autopilot" (dict "min_quorum" (min 3 $replicas)))
  (dict "ports" (dict "grpc" 8502) "disable_keyring_file" true)
  (eq (last .) "server") }}
{{- mergeOverwrite $config $own (get $values (last .)).config | toPrettyJson }}
{{- end }}

{{- define "pharos.ports" -}}
{{- $given := (include "pharos.config" . | fromJson).ports | default dict }}
{{- range $name, $port := dict "dns" 8600 "http" 8500 "https" 8501 "grpc" 8502 "grpc_tls" 8503 "server" 8300 }}
{{ $name }}: {{ $given := get $given $name | int }}{{ ternary $given $port (gt $given 0) }}
{{- end }}
{{- end }}

{{- define "pharos.configMap" -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "pharos.metadata" . | nindent 2 }}
data:
  {{ last . }}.json: |
    {{- include "pharos.config" . | nindent 4 }}
{{- end }}

{{- define "pharos.agentAnnotations" -}}
checksum/config: {{ include "pharos.config" . | sha256sum }}
{{- if include "pharos.hasMetrics" (first .) }}
prometheus.io/scrape: "true"
prometheus.io/port: {{ (include "pharos.ports" . | fromYaml).http | quote }}
prometheus.io/path: /v1/agent/metrics
prometheus.io/param_format: prometheus
{{- end }}
{{- end }}

{{/* Ends with the list of volume mounts. */}}
{{- define "pharos.agentContainer" -}}
{{- $isServer := eq (last .) "server" }}
{{- $http := (include "pharos.ports" . | fromYaml).http -}}
name: pharos
args:
  - agent
  - -config-dir=/etc/pharos-secure.d
  - -config-dir=/etc/pharos.d
  - -node={{ (get (first .).Values (last .)).nodeNamePrefix | default "" }}$(NODE)
  - -bind=$(POD_IP)
  - -client=$(POD_IP) 127.0.0.1
env:
  - name: NODE
    valueFrom:
      fieldRef: {fieldPath: {{ ternary "metadata.name" "spec.nodeName" $isServer }}}
  - name: POD_IP
    valueFrom:
      fieldRef: {fieldPath: status.podIP}
ports:
  - {name: http, containerPort: {{ $http }}}
readinessProbe:
  httpGet: {path: {{ ternary "/v1/status/ready" "/v1/dns/ready" $isServer }}, port: {{ $http }}}
  periodSeconds: 5
  timeoutSeconds: 5
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: config, mountPath: /etc/pharos.d}
  - {name: secure, mountPath: /etc/pharos-secure.d}
  - {name: tls, mountPath: /tls}
{{- end }}

{{- define "pharos.agentVolumes" -}}
{{- $name := printf "%s-%s" (include "pharos.name" (first .)) (last .) -}}
- name: config
  configMap: {name: {{ $name }}}
- name: secure
  secret:
    secretName: {{ $name }}
    defaultMode: 288  # 0440
    items: [{key: secure.json, path: secure.json}]
- name: tls
  secret: {secretName: {{ $name }}, defaultMode: 288}
{{- end }}
