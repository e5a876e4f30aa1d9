{{- if .Values.agent.enabled }}
{{- $agent := list . "agent" }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "pharos.metadata" $agent | nindent 2 }}
data:
  agent.json: |
    {{- include "pharos.agentConfig" . | nindent 4 }}
---
# Leads each pod to the agent of its own node, with which it registers.
apiVersion: v1
kind: Service
metadata:
  {{- include "pharos.metadata" $agent | nindent 2 }}
spec:
  internalTrafficPolicy: Local
  selector:
    {{- include "pharos.selector" $agent | nindent 4 }}
  ports:
    - {name: http, port: 8500}
    - {name: grpc, port: 8502}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "pharos.metadata" $agent | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "pharos.selector" $agent | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "pharos.selector" $agent | nindent 8 }}
      annotations:
        checksum/config: {{ print (include "pharos.agentConfig" .) .Values.acl.defaultPolicy | sha256sum }}
    spec:
      {{- include "pharos.pod" $agent | nindent 6 }}
      {{- if .Values.agent.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      containers:
        - name: pharos
          {{- include "pharos.agentContainer" $agent | nindent 10 }}
          readinessProbe:
            httpGet: {path: /v1/dns/ready, port: 8500}
            periodSeconds: 5
            timeoutSeconds: 5
      volumes:
        - name: data
          hostPath:
            path: {{ .Values.agent.dataPath }}/{{ .Release.Namespace }}/{{ .Release.Name }}
            type: DirectoryOrCreate
        {{- include "pharos.agentVolumes" $agent | nindent 8 }}
{{- end }}
