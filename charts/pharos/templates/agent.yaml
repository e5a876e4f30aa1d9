{{- define "pharos.agentPod" -}}
{{- $agent := list . "agent" -}}
annotations:
  {{- include "pharos.agentAnnotations" $agent | nindent 2 }}
spec:
  {{- if .Values.agent.hostNetwork }}
  hostNetwork: true
  dnsPolicy: ClusterFirstWithHostNet
  {{- end }}
  containers:
    - {{ include "pharos.agentContainer" $agent | indent 6 | trim }}
      lifecycle:
        # Keep answering until the Services have dropped this pod.
        preStop:
          sleep: {seconds: 3}
  volumes:
    - name: data
      hostPath:
        path: {{ .Values.agent.dataPath }}/{{ .Release.Namespace }}/{{ include "pharos.name" . }}
        type: DirectoryOrCreate
    {{- include "pharos.agentVolumes" $agent | nindent 4 }}
{{- end }}

{{- if .Values.agent.enabled }}
{{- $agent := list . "agent" }}
{{- $ports := include "pharos.ports" $agent | fromYaml }}
{{ include "pharos.configMap" $agent }}
---
# Leads each pod to the agent of its own node, with which it registers.
{{ include "pharos.service" (list . "agent" .Values.agent.service (dict
  "internalTrafficPolicy" "Local"
  "selector" (include "pharos.selector" $agent | fromYaml)
  "ports" (list (dict "name" "http" "port" 8500 "targetPort" $ports.http) (dict "name" "grpc" "port" 8502 "targetPort" $ports.grpc)))) }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "pharos.metadata" (append $agent .Values.agent) | nindent 2 }}
spec:
  {{- with .Values.agent.updateStrategy }}
  updateStrategy:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "pharos.selector" $agent | nindent 6 }}
  template:
    {{- include "pharos.pod" (dict "top" . "component" "agent" "values" .Values.agent "pod" (include "pharos.agentPod" .)) | nindent 4 }}
{{- end }}
