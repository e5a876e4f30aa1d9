{{- if not .Values.externalServers }}
{{- $server := list . "server" }}
{{- /* Servers whose pods are deleted stay voters, and the rolling update that follows would lose the quorum. */}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (print .Release.Name "-server") | dig "spec" "replicas" 0 | int }}
{{- if lt (int .Values.server.replicas) $running }}
{{- fail (printf "server.replicas is %v; expected at least %d. To remove servers, see docs/guides/kubernetes.md" .Values.server.replicas $running) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "pharos.metadata" $server | nindent 2 }}
data:
  server.json: |
    {{- include "pharos.serverConfig" . | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "pharos.metadata" $server | nindent 2 }}
spec:
  clusterIP: None
  # Servers must find each other before they are ready, because readiness requires a leader.
  publishNotReadyAddresses: true
  selector:
    {{- include "pharos.selector" $server | nindent 4 }}
  ports:
    - {name: server, port: 8300}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "pharos.metadata" (list . "api") | nindent 2 }}
spec:
  selector:
    {{- include "pharos.selector" $server | nindent 4 }}
  ports:
    - {name: https, port: 8501}
    - {name: grpc-tls, port: 8503}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "pharos.metadata" $server | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "pharos.selector" $server | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "pharos.metadata" $server | nindent 2 }}
spec:
  serviceName: {{ .Release.Name }}-server
  replicas: {{ .Values.server.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "pharos.selector" $server | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "pharos.selector" $server | nindent 8 }}
      annotations:
        checksum/config: {{ print (include "pharos.serverConfig" .) .Values.acl.defaultPolicy | sha256sum }}
    spec:
      {{- include "pharos.pod" $server | nindent 6 }}
      {{- $pods := dict "matchLabels" (include "pharos.selector" $server | fromYaml) }}
      {{- $node := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $pods }}
      {{- $preferred := list (dict "weight" 50 "podAffinityTerm" (dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $pods)) }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.server.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            {{- toYaml (list $node) | nindent 12 }}
          {{- else }}
          {{- $preferred = append $preferred (dict "weight" 100 "podAffinityTerm" $node) }}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- toYaml $preferred | nindent 12 }}
      containers:
        - name: pharos
          {{- include "pharos.agentContainer" $server | nindent 10 }}
          readinessProbe:
            httpGet: {path: /v1/status/ready, port: 8500}
            periodSeconds: 5
            timeoutSeconds: 5
      volumes:
        {{- include "pharos.agentVolumes" $server | nindent 8 }}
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
