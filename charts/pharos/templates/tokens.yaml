{{- define "pharos.tokenStep" -}}
{{ include "pharos.container" . }}
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 128Mi}
volumeMounts:
  - {name: secrets, mountPath: /secrets}
{{- end }}

{{- /* The image has no shell, so each command is a container. All of them can be repeated. */}}
{{- define "pharos.tokensPod" -}}
{{- $rules := dict
  "agent" `node_prefix "" { policy = "write" } service_prefix "" { policy = "read" }`
  "dns" `node_prefix "" { policy = "read" } service_prefix "" { policy = "read" } query_prefix "" { policy = "read" }` }}
{{- if .Values.sync.enabled }}
{{- $_ := set $rules "sync" (printf `node %[1]q { policy = "write" } service_prefix "" { policy = "write" } key_prefix "pharos/sync/%[1]s/" { policy = "write" } session %[1]q { policy = "write" }` .Values.sync.nodeName) }}
{{- end -}}
restartPolicy: OnFailure
{{ include "pharos.pod" (list . "server") }}
{{- range $kind := list "policy" "token" }}
{{ ternary "initContainers" "containers" (eq $kind "policy") }}:
  {{- range $name, $text := $rules }}
  - name: {{ $name }}-{{ $kind }}
    {{- include "pharos.tokenStep" $ | nindent 4 }}
    args:
      - acl
      - {{ $kind }}
      - create
      - -replace
      - -quiet
      - -token-file=/secrets/management-token
      {{- include "pharos.serverFlags" $ | nindent 6 }}
      {{- if eq $kind "policy" }}
      - -name={{ $.Release.Name }}-{{ $name }}
      - {{ print "-rules=" $text | squote }}
      {{- else }}
      - -description={{ $.Release.Name }}-{{ $name }}
      - -policy-name={{ $.Release.Name }}-{{ $name }}
      - -accessor=$(ACCESSOR)
      - -secret=$(SECRET)
    env:
      - name: ACCESSOR
        valueFrom:
          secretKeyRef: {name: {{ $.Release.Name }}-root, key: {{ $name }}-accessor}
      - name: SECRET
        valueFrom:
          secretKeyRef: {name: {{ $.Release.Name }}-root, key: {{ $name }}-token}
      {{- end }}
  {{- end }}
{{- end }}
volumes:
  - name: secrets
    secret:
      secretName: {{ .Release.Name }}-root
      defaultMode: 288  # 0440
      items: [{key: ca.pem, path: ca.pem}, {key: management-token, path: management-token}]
{{- end }}

{{- if not .Values.externalServers }}
{{- $pod := include "pharos.tokensPod" . }}
# Creates the tokens of the agents and the sync. It is not a hook, because agents are not ready until it has run.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, so a different one has a different name.
  name: {{ .Release.Name }}-tokens-{{ sha256sum $pod | trunc 8 }}
  namespace: {{ .Release.Namespace | quote }}
spec:
  backoffLimit: 1000
  template:
    metadata:
      labels:
        {{- include "pharos.selector" (list . "tokens") | nindent 8 }}
    spec:
      {{- $pod | nindent 6 }}
{{- end }}
