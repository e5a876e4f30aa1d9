{{/* Takes (list $ COMPONENT). The component `purge` stops the sync, and deregisters what it has registered. */}}
{{- define "pharos.syncPod" -}}
{{- $top := first . }}
{{- $sync := $top.Values.sync }}
{{- $name := include "pharos.name" $top }}
{{- $purges := eq (last .) "purge" -}}
{{- if and (include "pharos.hasMetrics" $top) (not $purges) -}}
annotations: {prometheus.io/scrape: "true", prometheus.io/port: "8080", prometheus.io/path: /metrics}
{{ end -}}
spec:
  serviceAccountName: {{ $name }}-sync
  {{- if $purges }}
  restartPolicy: Never
  initContainers:
    - name: stop
      args:
        - chart
        - stop-sync
        {{- include "pharos.releaseFlags" $top | nindent 8 }}
  {{- end }}
  containers:
    - name: sync
      args:
        - sync
        - kubernetes
        - {{ ternary "-purge" "-listen=:8080" $purges }}
        - -consul-node-name={{ $sync.nodeName }}
        - -token-file=/secrets/token
        {{- if $top.Values.externalServers }}
        - -http-addr={{ $name }}-agent.{{ $top.Release.Namespace }}.svc:8500
        {{- else }}
        {{- include "pharos.serverFlags" $top | nindent 8 }}
        - -ca-file=/secrets/ca.pem
        {{- end }}
        {{- if $sync.ingress }}
        - -enable-ingress
        {{- end }}
        {{- range $sync.namespaces }}
        - -allow-k8s-namespace={{ . }}
        {{- end }}
        {{- range $sync.args }}
        - {{ quote . }}
        {{- end }}
      {{- if not $purges }}
      ports:
        - {name: metrics, containerPort: 8080}
      readinessProbe:
        httpGet: {path: /health/ready, port: 8080}
        periodSeconds: 5
        timeoutSeconds: 5
      {{- end }}
      volumeMounts:
        - {name: secrets, mountPath: /secrets}
  volumes:
    - name: secrets
      secret: {secretName: {{ $name }}-sync, defaultMode: 288}
{{- end }}

{{- if .Values.sync.enabled }}
{{- $sync := list . "sync" }}
{{- $name := print (include "pharos.name" .) "-sync" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "pharos.metadata" $sync | nindent 2 }}
{{- $role := dict "top" . "component" "sync" "account" $name }}
{{- $rules := list (list "" "services" "list, watch") (list "discovery.k8s.io" "endpointslices" "list, watch") }}
{{- if .Values.sync.ingress }}
{{- $rules = append $rules (list "networking.k8s.io" "ingresses" "list, watch") }}
{{- end }}
{{- range .Values.sync.namespaces }}
{{- include "pharos.role" (merge (dict "rules" $rules "metadata" (dict "namespace" .)) $role) }}
{{- else }}
{{- include "pharos.role" (merge (dict "rules" (append $rules (list "" "nodes" "list, watch")) "cluster" true) $role) }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "pharos.metadata" (append $sync .Values.sync) | nindent 2 }}
spec:
  replicas: {{ .Values.sync.replicas }}
  selector:
    matchLabels:
      {{- include "pharos.selector" $sync | nindent 6 }}
  template:
    {{- include "pharos.pod" (dict "top" . "component" "sync" "values" .Values.sync "pod" (include "pharos.syncPod" $sync)) | nindent 4 }}

{{- if .Values.sync.purgeOnUninstall }}
{{- $hook := dict "annotations" (dict "helm.sh/hook" "pre-delete" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded") }}
{{- $values := include "pharos.jobValues" . | fromYaml }}
{{- include "pharos.role" (dict "top" . "component" "purge" "account" $name "metadata" $hook "rules" (list (list "apps" "deployments" "get, update" $name))) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "pharos.metadata" (list . "purge" $values $hook (dict "annotations" (dict "helm.sh/hook-weight" "1" "helm.sh/hook-output-log-policy" "hook-failed"))) | nindent 2 }}
spec:
  backoffLimit: 2
  activeDeadlineSeconds: 240
  template:
    {{- include "pharos.pod" (dict "top" . "component" "purge" "values" $values "pod" (include "pharos.syncPod" (list . "purge"))) | nindent 4 }}
{{- end }}
{{- end }}
