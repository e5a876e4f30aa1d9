{{- $name := include "pharos.name" . }}
{{- if and .Values.externalServers .Values.secrets.create }}
{{- fail (printf "externalServers is set; expected secrets.create=false and your own Secret %s-agent" $name) }}
{{- end }}
{{- if and .Values.externalServers (not .Values.agent.enabled) }}
{{- fail "externalServers is set; expected agent.enabled=true" }}
{{- end }}
{{- if gt (len $name) 40 }}
{{- fail (printf "the name %s has %d characters; expected at most 40, or fullnameOverride" $name (len $name)) }}
{{- end }}

{{- /* Pods of the 0.3.0 chart do not leave the cluster when they are removed. Only Helm can see them and say so early. */}}
{{- if and .Release.IsUpgrade (not .Values.externalServers) }}
{{- with (lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-server")).spec }}
{{- if and (lt (int $.Values.server.replicas) (int .replicas)) (not .template.spec.serviceAccountName) }}
{{- fail (printf "server.replicas is %v; expected at least %v until the servers have been upgraded to this chart" $.Values.server.replicas .replicas) }}
{{- end }}
{{- end }}
{{- end }}
