{{- $dns := .Values.dns }}
{{- $answering := list . (ternary "agent" "server" .Values.agent.enabled) }}
{{- $port := (include "pharos.ports" $answering | fromYaml).dns }}
{{- $spec := dict "selector" (include "pharos.selector" $answering | fromYaml) "ports" (list
  (dict "name" "dns" "port" 53 "targetPort" $port "protocol" "UDP") (dict "name" "dns-tcp" "port" 53 "targetPort" $port "protocol" "TCP")) }}
{{- with $dns.clusterIP }}{{ $_ := set $spec "clusterIP" . }}{{ end }}
{{ include "pharos.service" (list . "dns" $dns.service $spec) }}
{{- if or $dns.clusterIP (not $dns.coredns.name) }}
---
# The stub domain for the cluster's CoreDNS. If Kubernetes chooses the address, the setup Job writes it.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "pharos.metadata" (list . "coredns" $dns.coredns) | nindent 2 }}
{{- with $dns.clusterIP }}
data:
  {{ $dns.coredns.key }}: |
    {{- include "pharos.stubDomain" (list $ .) | trim | nindent 4 }}
{{- end }}
{{- end }}
