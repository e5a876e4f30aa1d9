{{- $name := include "pharos.name" . }}
{{- if and .Values.externalServers .Values.secrets.create }}
{{- fail (printf "externalServers is set; expected secrets.create=false and your own Secret %s-agent" $name) }}
{{- end }}
{{- if and .Values.externalServers (not .Values.agent.enabled) }}
{{- fail "externalServers is set; expected agent.enabled=true" }}
{{- end }}
{{- if and .Values.secrets.create (not (include "pharos.hasRoles" .)) (not (include "pharos.seesCluster" .)) }}
{{- fail "rbac.create is false, and Helm cannot read the existing Secrets; expected secrets.create=false, or access to the cluster" }}
{{- end }}
{{- if gt (len $name) 40 }}
{{- fail (printf "the name %s has %d characters; expected at most 40, or fullnameOverride" $name (len $name)) }}
{{- end }}

{{- /* Pods without a service account do not leave the cluster when they are removed. Only Helm can see them and say so early. */}}
{{- if and .Release.IsUpgrade (not .Values.externalServers) }}
{{- with (lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-server")).spec }}
{{- if and (lt (int $.Values.server.replicas) (int .replicas)) (not .template.spec.serviceAccountName) }}
{{- fail (printf "server.replicas is %v; expected at least %v until the servers run with this chart's Roles. Otherwise see docs/guides/kubernetes.md" $.Values.server.replicas .replicas) }}
{{- end }}
{{- end }}
{{- end }}
