{{/*
Unless they say otherwise, helpers take (list $ COMPONENT). `helm upgrade --reuse-values` keeps the defaults of the chart
that a release was installed with, so any key that the chart of 0.3.0 lacks may be missing.
*/}}

{{/* Takes $. */}}
{{- define "pharos.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "pharos.selector" -}}
app.kubernetes.io/name: pharos
app.kubernetes.io/instance: {{ include "pharos.name" (first .) | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Takes a list of maps, of which the later win. Labels and annotations must be strings, also after --set. */}}
{{- define "pharos.text" -}}
{{- $all := dict }}
{{- range . }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{- $_ := set $all $key (ternary $value (toJson $value) (kindIs "string" $value)) }}
{{- end }}
{{- end }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{/* Takes (list $ COMPONENT LABELS ANNOTATIONS), with a list of maps for each of the last two. */}}
{{- define "pharos.labelsAndAnnotations" -}}
{{- $values := (first .).Values -}}
{{- $own := include "pharos.selector" (slice . 0 2) | fromYaml -}}
labels:
  {{- include "pharos.text" (concat (list $values.commonLabels) (index . 2) (list $own)) | nindent 2 }}
{{- with include "pharos.text" (prepend (index . 3) $values.commonAnnotations) | fromYaml }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Takes (list $ COMPONENT), and optionally maps that may have a `name`, a `namespace`, `labels` and `annotations`. */}}
{{- define "pharos.metadata" -}}
{{- $own := dict "name" (print (include "pharos.name" (first .)) "-" (index . 1)) "namespace" (first .).Release.Namespace }}
{{- $labels := list }}
{{- $annotations := list }}
{{- range rest (rest .) | compact }}
{{- $own = dict "name" (.name | default $own.name) "namespace" (.namespace | default $own.namespace) }}
{{- $labels = append $labels .labels }}
{{- $annotations = append $annotations .annotations }}
{{- end -}}
name: {{ quote $own.name }}
namespace: {{ quote $own.namespace }}
{{ include "pharos.labelsAndAnnotations" (list (first .) (index . 1) $labels $annotations) }}
{{- end }}

{{/* Takes the image's values. A tag of digits may be a float, which would be printed with an exponent. */}}
{{- define "pharos.tag" -}}
{{- if kindIs "string" .tag }}{{ .tag }}{{ else if not (kindIs "invalid" .tag) }}{{ int64 .tag }}{{ end }}
{{- end }}

{{/* Takes (list DEFAULTS GIVEN). */}}
{{- define "pharos.securityContext" -}}
{{- $all := first . }}
{{- range $key, $value := last . }}
{{- $_ := set $all $key $value }}
{{- if kindIs "invalid" $value }}
{{- $_ := unset $all $key }}
{{- end }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{/*
A pod template. Takes (dict "top" $ "component" NAME "values" MAP "pod" YAML), where the
YAML has the template's own `annotations` and `spec`. Its containers get the image, and what the values add.
*/}}
{{- define "pharos.pod" -}}
{{- $top := .top }}
{{- $values := .values }}
{{- $own := fromYaml .pod }}
{{- with $own.Error }}{{ fail . }}{{ end }}
{{- $spec := $own.spec }}
{{- $image := $top.Values.image }}
{{- $locked := dict "readOnlyRootFilesystem" true "allowPrivilegeEscalation" false "capabilities" (dict "drop" (list "ALL")) }}
{{- range concat $spec.containers ($spec.initContainers | default list) }}
{{- $_ := set . "image" (printf "%s:%s" $image.repository (include "pharos.tag" $image | default $top.Chart.AppVersion)) }}
{{- if $image.digest }}{{ $_ := set . "image" (print .image "@" $image.digest) }}{{ end }}
{{- if $image.pullPolicy }}{{ $_ := set . "imagePullPolicy" $image.pullPolicy }}{{ end }}
{{- $_ := set . "securityContext" (include "pharos.securityContext" (list $locked $values.securityContext) | fromYaml) }}
{{- $_ := set . "resources" ($values.resources | default dict) }}
{{- include "pharos.extend" (list . "env" $values.extraEnv) }}
{{- include "pharos.extend" (list . "volumeMounts" $values.extraVolumeMounts) }}
{{- end }}
{{- include "pharos.extend" (list $spec "initContainers" $values.extraInitContainers) }}
{{- include "pharos.extend" (list $spec "containers" $values.extraContainers) }}
{{- include "pharos.extend" (list $spec "volumes" $values.extraVolumes) }}
{{- include "pharos.extend" (list $spec "imagePullSecrets" $image.pullSecrets) }}
{{- range $key, $value := pick $values "nodeSelector" "tolerations" "priorityClassName" "topologySpreadConstraints" }}
{{- if $value }}{{ $_ := set $spec $key $value }}{{ end }}
{{- end }}
{{- with $values.affinity }}{{ $_ := set $spec "affinity" (mergeOverwrite ($spec.affinity | default dict) .) }}{{ end }}
{{- $user := ternary 0 10001 (eq .component "agent") }}
{{- $identity := dict "runAsNonRoot" (ne $user 0) "runAsUser" $user "runAsGroup" 10001 "fsGroup" 10001
  "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- $_ := set $spec "securityContext" (include "pharos.securityContext" (list $identity $values.podSecurityContext) | fromYaml) }}
{{- $_ := set $spec "enableServiceLinks" false }}
{{- $_ := set $spec "automountServiceAccountToken" (hasKey $spec "serviceAccountName") -}}
metadata:
  {{- include "pharos.labelsAndAnnotations" (list $top .component (list $values.podLabels) (list $own.annotations $values.podAnnotations)) | nindent 2 }}
spec:
  {{- toYaml $spec | nindent 2 }}
{{- end }}

{{/* Takes (list MAP KEY ITEMS), and appends the items to that list of the map. */}}
{{- define "pharos.extend" -}}
{{- if last . }}
{{- $_ := set (first .) (index . 1) (concat (get (first .) (index . 1) | default list) (last .)) }}
{{- end }}
{{- end }}

{{/* Takes (list $ COMPONENT VALUES SPEC). */}}
{{- define "pharos.service" -}}
{{- $values := index . 2 | default dict -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "pharos.metadata" (list (first .) (index . 1) $values) | nindent 2 }}
spec:
  {{- mergeOverwrite (last .) (pick $values "type") ($values.spec | default dict) | toYaml | nindent 2 }}
{{- end }}

{{/*
A Role and its binding. Takes (dict "top" $ "component" NAME "account" NAME "rules" LIST), and optionally "metadata" as
for pharos.metadata. A rule is (list GROUP RESOURCES VERBS NAME...). With "cluster", it is a ClusterRole.
*/}}
{{- define "pharos.role" -}}
{{- $kind := ternary "ClusterRole" "Role" (hasKey . "cluster") }}
{{- $metadata := include "pharos.metadata" (list .top .component .metadata) | fromYaml }}
{{- if ne $metadata.namespace .top.Release.Namespace | or .cluster }}
{{- /* Releases in other namespaces may have the same name. */}}
{{- $_ := set $metadata "name" (print .top.Release.Namespace ":" $metadata.name) }}
{{- end }}
{{- if .cluster }}{{ $_ := unset $metadata "namespace" }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  {{- toYaml $metadata | nindent 2 }}
rules:
  {{- range .rules }}
  - apiGroups: [{{ first . | quote }}]
    resources: [{{ index . 1 }}]
    verbs: [{{ index . 2 }}]
    {{- with rest (rest (rest .)) }}
    resourceNames: {{ toJson . }}
    {{- end }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ quote $metadata.name }}}
subjects:
  - {kind: ServiceAccount, name: {{ quote .account }}, namespace: {{ quote .top.Release.Namespace }}}
{{- end }}

{{/* Takes $. The certificate is verified against the name that every server has. */}}
{{- define "pharos.serverFlags" -}}
- -http-addr=https://{{ include "pharos.name" . }}-api.{{ .Release.Namespace }}.svc:8501
- -tls-server-name=server.{{ .Values.datacenter }}.{{ .Values.domain }}
{{- end }}

{{/* Takes $. */}}
{{- define "pharos.releaseFlags" -}}
- -name={{ include "pharos.name" . }}
- -namespace={{ .Release.Namespace }}
{{- end }}

{{/* Takes (list $ ADDRESS). CoreDNS forwards only to addresses. */}}
{{- define "pharos.stubDomain" -}}
{{ (first .).Values.domain }}:53 {
    errors
    forward . {{ last . }} {
        max_fails 0
    }
}
{{ end }}

{{/* Takes $. Returns the ACL rules of each token. */}}
{{- define "pharos.rules" -}}
agent: 'node_prefix "" { policy = "write" } service_prefix "" { policy = "read" }'
dns: 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" } query_prefix "" { policy = "read" }'
{{- if .Values.sync.enabled }}
sync: {{ printf `node %[1]q { policy = "write" } service_prefix "" { policy = "write" } key_prefix "pharos/sync/%[1]s/" { policy = "write" } session %[1]q { policy = "write" }` .Values.sync.nodeName | quote }}
{{- end }}
{{- if include "pharos.hasMetrics" . }}
metrics: 'agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'
{{- end }}
{{- end }}

{{/*
Takes (list $ KIND NAMESPACE NAME), and returns `true` or nothing. Helm 3 cannot roll back to a revision with an object that
still exists but is no longer rendered, so what the chart of 0.3.0 rendered stays in the manifest.
*/}}
{{- define "pharos.isNeededForRollback" -}}
{{- $top := first . }}
{{- if and $top.Release.IsUpgrade (hasPrefix "v3." $top.Capabilities.HelmVersion.Version) }}
{{- $owner := lookup "v1" (index . 1) (index . 2) (last .) | dig "metadata" "annotations" dict }}
{{- if and (eq (get $owner "meta.helm.sh/release-name") $top.Release.Name) (eq (get $owner "meta.helm.sh/release-namespace") $top.Release.Namespace) }}true{{ end }}
{{- end }}
{{- end }}

{{/* The rest take $, and return `true` or nothing. */}}

{{/* Without Roles there is no setup Job, and secrets.yaml and tokens.yaml do its work. */}}
{{- define "pharos.hasRoles" -}}
{{- if dig "create" true (.Values.rbac | default dict) }}true{{ end }}
{{- end }}

{{/* Not under `helm template`. Helm may always list Secrets, and even an empty list is a result. */}}
{{- define "pharos.seesCluster" -}}
{{- if lookup "v1" "Secret" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{- define "pharos.hasMetrics" -}}
{{- with .Values.metrics }}{{ if or .enabled (.podMonitor).enabled }}true{{ end }}{{ end }}
{{- end }}
