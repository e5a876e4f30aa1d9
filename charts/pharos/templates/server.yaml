{{- define "pharos.serverPod" -}}
{{- $server := list . "server" }}
{{- $name := include "pharos.name" . -}}
annotations:
  {{- include "pharos.agentAnnotations" $server | nindent 2 }}
spec:
  {{- if include "pharos.hasRoles" . }}
  serviceAccountName: {{ $name }}-server
  {{- /* Kubernetes keeps this alias in step. Unless the chart owns it too, a change to rbac.create=false leaves the name behind. */}}
  serviceAccount: {{ $name }}-server
  {{- end }}
  terminationGracePeriodSeconds: 120
  {{- $pods := dict "matchLabels" (include "pharos.selector" $server | fromYaml) }}
  {{- $node := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $pods }}
  {{- $preferred := list (dict "weight" 50 "podAffinityTerm" (dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $pods)) }}
  affinity:
    podAntiAffinity:
      {{- if eq .Values.server.antiAffinity "required" }}
      requiredDuringSchedulingIgnoredDuringExecution:
        {{- toYaml (list $node) | nindent 8 }}
      {{- else }}
      {{- $preferred = append $preferred (dict "weight" 100 "podAffinityTerm" $node) }}
      {{- end }}
      preferredDuringSchedulingIgnoredDuringExecution:
        {{- toYaml $preferred | nindent 8 }}
  containers:
    - {{ include "pharos.agentContainer" $server | indent 6 | trim }}
        - {name: management, mountPath: /management}
      lifecycle:
        preStop:
          {{- if include "pharos.hasRoles" . }}
          exec:
            command:
              - /usr/bin/pharos
              - chart
              - stop-server
              - -http-addr=127.0.0.1:{{ (include "pharos.ports" $server | fromYaml).http }}
              - -token-file=/management/token
              {{- include "pharos.releaseFlags" . | nindent 14 }}
          {{- else }}
          sleep: {seconds: 3}
          {{- end }}
  volumes:
    {{- include "pharos.agentVolumes" $server | nindent 4 }}
    - name: management
      secret:
        secretName: {{ $name }}-root
        optional: true
        defaultMode: 288
        items: [{key: management-token, path: token}]
{{- end }}

{{- if not .Values.externalServers }}
{{- $server := list . "server" }}
{{- $name := print (include "pharos.name" .) "-server" }}
{{- $selector := include "pharos.selector" $server | fromYaml }}
{{- $ports := include "pharos.ports" $server | fromYaml }}
{{ include "pharos.configMap" $server }}
---
# Servers must find each other before they are ready, because readiness requires a leader.
{{ include "pharos.service" (list . "server" dict (dict "clusterIP" "None" "publishNotReadyAddresses" true "selector" $selector
  "ports" (list (dict "name" "server" "port" $ports.server)))) }}
---
{{ include "pharos.service" (list . "api" .Values.server.service (dict "selector" $selector "ports" (list
  (dict "name" "https" "port" 8501 "targetPort" $ports.https) (dict "name" "grpc-tls" "port" 8503 "targetPort" $ports.grpc_tls)))) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "pharos.metadata" $server | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
---
# A server that is stopped reads the StatefulSet, to learn whether it must leave the cluster.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "pharos.metadata" $server | nindent 2 }}
{{- if include "pharos.hasRoles" . }}
{{- include "pharos.role" (dict "top" . "component" "server" "account" $name "rules" (list (list "apps" "statefulsets" "get" $name))) }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "pharos.metadata" (append $server .Values.server) | nindent 2 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.server.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    {{- include "pharos.pod" (dict "top" . "component" "server" "values" .Values.server "pod" (include "pharos.serverPod" .)) | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.server.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.server.storage }}}
{{- end }}
