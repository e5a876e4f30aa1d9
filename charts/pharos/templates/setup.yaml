{{/* Takes $. Returns the values of the Jobs' pods. */}}
{{- define "pharos.jobValues" -}}
{{- $values := pick .Values.server "nodeSelector" "tolerations" "priorityClassName" "podSecurityContext" "securityContext" }}
{{- range $key, $value := .Values.jobs }}{{ $_ := set $values $key $value }}{{ end }}
{{- toYaml $values }}
{{- end }}

{{- define "pharos.setupPod" -}}
{{- $top := first . }}
{{- $values := $top.Values -}}
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "pharos.name" $top }}-{{ last . }}
  containers:
    - name: setup
      terminationMessagePolicy: FallbackToLogsOnError
      args:
        - chart
        - setup
        {{- include "pharos.releaseFlags" $top | nindent 8 }}
        {{- if ne (last .) "setup" }}
        {{- /* Long enough for servers with new volumes to elect a leader, and well within Helm's timeout. */}}
        - -wait=90s
        {{- end }}
        {{- if $values.secrets.create }}
        - -create-secrets={{ $values.datacenter }}.{{ $values.domain }}
        - -default-policy={{ $values.acl.defaultPolicy }}
        {{- end }}
        {{- if not $values.dns.clusterIP }}
        {{- $stub := include "pharos.metadata" (list $top "coredns" $values.dns.coredns) | fromYaml }}
        - -stub={{ $stub.namespace }}/{{ $stub.name }}/{{ $values.dns.coredns.key }}
        - {{ print "-stub-text=" (include "pharos.stubDomain" (list $top "ADDRESS")) | quote }}
        {{- end }}
        {{- if not $values.externalServers }}
        {{- include "pharos.serverFlags" $top | nindent 8 }}
        {{- range $name, $rules := include "pharos.rules" $top | fromYaml }}
        - {{ print "-rules=" $name "=" $rules | quote }}
        {{- end }}
        {{- end }}
{{- end }}

{{/* A Job with its account and Roles. Unless COMPONENT is `setup`, they are hooks. */}}
{{- define "pharos.setupJob" -}}
{{- $top := first . }}
{{- $component := last . }}
{{- $name := include "pharos.name" $top }}
{{- $values := include "pharos.jobValues" $top | fromYaml }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-weight" "-1" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $annotations := ternary dict $hook (eq $component "setup") }}
{{- $metadata := dict "annotations" $annotations }}
{{- $role := dict "top" $top "component" $component "account" (print $name "-" $component) }}
{{- $rules := list (list "" "services" "get" (print $name "-dns")) }}
{{- if $top.Values.secrets.create }}
{{- $secrets := list "" "secrets" "get, update" }}
{{- range list "root" "server" "agent" "sync" "metrics" }}{{ $secrets = append $secrets (print $name "-" .) }}{{ end }}
{{- $rules = concat $rules (list $secrets (list "" "secrets" "create") (list "apps" "statefulsets" "get" (print $name "-server"))) }}
{{- else if not $top.Values.externalServers }}
{{- $rules = append $rules (list "" "secrets" "get" (print $name "-root")) }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "pharos.metadata" (list $top $component $metadata) | nindent 2 }}
{{- if not $top.Values.dns.clusterIP }}
{{- $stub := include "pharos.metadata" (list $top "coredns" $top.Values.dns.coredns) | fromYaml }}
{{- $stubRules := list (list "" "configmaps" "get, update" $stub.name) }}
{{- if $top.Values.dns.coredns.name }}{{ $stubRules = append $stubRules (list "" "configmaps" "create") }}{{ end }}
{{- if eq $stub.namespace $top.Release.Namespace }}
{{- $rules = concat $rules $stubRules }}
{{- else }}
{{- include "pharos.role" (merge (dict "rules" $stubRules "metadata" (dict "namespace" $stub.namespace "annotations" $annotations)) $role) }}
{{- end }}
{{- end }}
{{- include "pharos.role" (merge (dict "rules" $rules "metadata" $metadata) $role) }}
---
{{- $pod := include "pharos.pod" (dict "top" $top "component" $component "values" $values "pod" (include "pharos.setupPod" (list $top $component))) }}
{{- /* A Job runs once and cannot be changed, so each revision and each set of values has its own. */}}
{{- $job := dict "name" (printf "%s-%s-%s" $name $component (list $pod $top.Values $top.Release.Revision | toJson | sha256sum | trunc 8)) }}
{{- if $annotations }}
{{- $_ := set $job "annotations" (dict "helm.sh/hook-weight" "0" "helm.sh/hook-output-log-policy" "hook-failed") }}
{{- else if $values.removeWhenFinished }}
{{- /* Otherwise Argo CD reports it as missing. */}}
{{- $_ := set $job "annotations" (dict "argocd.argoproj.io/hook" "Sync") }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "pharos.metadata" (list $top $component $values $metadata $job) | nindent 2 }}
spec:
  {{- if or $annotations $values.removeWhenFinished }}
  # Once it is gone, `kubectl apply` runs it again.
  ttlSecondsAfterFinished: 10
  {{- end }}
  # The step waits for whatever may still come. It fails only if it refuses, or if the image lacks the command.
  podFailurePolicy:
    rules:
      - {action: FailJob, onExitCodes: {containerName: setup, operator: In, values: [1, 127]}}
  template:
    {{- $pod | nindent 4 }}
{{- end }}

{{- /* The same step runs in two Jobs. Decision 54 gives the reasons. The hook that creates Secrets is in secrets.yaml. */}}
{{- if and (include "pharos.hasRoles" .) (not (and .Values.externalServers .Values.dns.clusterIP)) }}
{{- include "pharos.setupJob" (list . "setup") }}
{{- if not .Values.secrets.create }}{{ include "pharos.setupJob" (list . "refresh") }}{{ end }}
{{- end }}
