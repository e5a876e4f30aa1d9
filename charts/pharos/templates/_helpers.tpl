{{/* These three take (list $ COMPONENT). */}}
{{- define "pharos.selector" -}}
app.kubernetes.io/name: pharos
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "pharos.metadata" -}}
name: {{ (first .).Release.Name }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "pharos.selector" . | nindent 2 }}
{{- end }}

{{- define "pharos.pod" -}}
{{- $values := (first .).Values -}}
{{- $user := ternary 0 10001 (eq (last .) "agent") -}}
enableServiceLinks: false
automountServiceAccountToken: {{ eq (last .) "sync" }}
securityContext:
  runAsNonRoot: {{ ne $user 0 }}
  runAsUser: {{ $user }}
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with $values.image.pullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- range $key, $value := pick (get $values (last .)) "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ toYaml (dict $key $value) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "pharos.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end }}

{{/* What the containers of servers and agents share. Takes (list $ COMPONENT). */}}
{{- define "pharos.agentContainer" -}}
{{ include "pharos.container" (first .) }}
args:
  - agent
  - -config-dir=/etc/pharos-secure.d
  - -config-dir=/etc/pharos.d
  - -node=$(NODE)
  - -bind=$(POD_IP)
  - -client=$(POD_IP) 127.0.0.1
env:
  - name: NODE
    valueFrom:
      fieldRef: {fieldPath: {{ ternary "metadata.name" "spec.nodeName" (eq (last .) "server") }}}
  - name: POD_IP
    valueFrom:
      fieldRef: {fieldPath: status.podIP}
resources:
  {{- toYaml (get (first .).Values (last .)).resources | nindent 2 }}
lifecycle:
  # Keep answering until the Services have dropped this pod.
  preStop:
    sleep: {seconds: 3}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: config, mountPath: /etc/pharos.d}
  - {name: secure, mountPath: /etc/pharos-secure.d}
  - {name: tls, mountPath: /tls}
{{- end }}

{{- define "pharos.agentVolumes" -}}
{{- $name := printf "%s-%s" (first .).Release.Name (last .) -}}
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

{{/* Agents do not leave on SIGTERM, which would remove their services during each update. */}}
{{- define "pharos.commonConfig" -}}
data_dir: /data
datacenter: {{ .Values.datacenter | quote }}
domain: {{ .Values.domain | quote }}
recursors: {{ toJson .Values.dns.recursors }}
retry_join: {{ .Values.externalServers | default (list (printf "%s-server.%s.svc" .Release.Name .Release.Namespace)) | toJson }}
retry_interval: 5s
leave_on_terminate: false
{{- end }}

{{- define "pharos.serverConfig" -}}
{{- $replicas := int .Values.server.replicas -}}
{{- $own := dict "server" true "bootstrap_expect" $replicas "autopilot" (dict "min_quorum" (min 3 $replicas)) -}}
{{ mergeOverwrite (include "pharos.commonConfig" . | fromYaml) $own .Values.server.config | toPrettyJson }}
{{- end }}

{{/* A keyring file would outlive the release on the node, and override the key of the next installation. */}}
{{- define "pharos.agentConfig" -}}
{{- $own := dict "ports" (dict "grpc" 8502) "disable_keyring_file" true -}}
{{ mergeOverwrite (include "pharos.commonConfig" . | fromYaml) $own .Values.agent.config | toPrettyJson }}
{{- end }}

{{/* Fixed, because CoreDNS forwards only to addresses. */}}
{{- define "pharos.dnsAddress" -}}
{{- if .Values.dns.clusterIP -}}
{{ .Values.dns.clusterIP }}
{{- else -}}
{{ lookup "v1" "Service" "default" "kubernetes" | dig "spec" "clusterIP" "10.96.0.1" | trimSuffix "1" }}53
{{- end -}}
{{- end }}

{{/* The certificate is verified against the name that every server has. */}}
{{- define "pharos.serverFlags" -}}
- -http-addr=https://{{ .Release.Name }}-api.{{ .Release.Namespace }}.svc:8501
- -ca-file=/secrets/ca.pem
- -tls-server-name=server.{{ .Values.datacenter }}.{{ .Values.domain }}
{{- end }}
