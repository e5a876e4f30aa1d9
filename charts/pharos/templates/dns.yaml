{{/*
Takes $. Returns the address of the DNS Service, or nothing if Kubernetes chooses it. The default ends in 53, so that it is the
same after a reinstallation. A forbidden lookup is an error, so none leaves a namespace in which users have roles of their own.
*/}}
{{- define "pharos.dnsAddress" -}}
{{- $spec := (.Values.dns.service).spec | default dict }}
{{- $given := .Values.dns.clusterIP | default $spec.clusterIP }}
{{- with or $given (lookup "v1" "Service" .Release.Namespace (print (include "pharos.name" .) "-dns") | dig "spec" "clusterIP" "") }}
{{- . }}
{{- else }}
{{- if not (include "pharos.hasRoles" .) }}
{{- lookup "v1" "Service" "default" "kubernetes" | dig "spec" "clusterIP" "10.96.0.1" | trimSuffix "1" }}53
{{- else if not (or .Values.fullnameOverride (pick $spec "clusterIP" "clusterIPs" "ipFamilies")) }}
{{- $mayLook := true }}
{{- range (lookup "rbac.authorization.k8s.io/v1" "RoleBinding" .Release.Namespace "").items }}
{{- $mayLook = dig "metadata" "labels" "app.kubernetes.io/name" "" . | eq "pharos" | and $mayLook }}
{{- end }}
{{- $services := and $mayLook (lookup "v1" "Service" "" "").items | default list }}
{{- $address := "" }}
{{- $taken := list }}
{{- range $services }}
{{- $taken = concat $taken (.spec.clusterIPs | default list) }}
{{- if and (eq .metadata.namespace "default") (eq .metadata.name "kubernetes") (regexMatch "[.:]1$" .spec.clusterIP) }}
{{- $address = print (trimSuffix "1" .spec.clusterIP) "53" }}
{{- end }}
{{- end }}
{{- if not (has $address $taken) }}{{ $address }}{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{- $dns := .Values.dns }}
{{- $answering := list . (ternary "agent" "server" .Values.agent.enabled) }}
{{- $port := (include "pharos.ports" $answering | fromYaml).dns }}
{{- $spec := dict "selector" (include "pharos.selector" $answering | fromYaml) "ports" (list
  (dict "name" "dns" "port" 53 "targetPort" $port "protocol" "UDP") (dict "name" "dns-tcp" "port" 53 "targetPort" $port "protocol" "TCP")) }}
{{- $address := include "pharos.dnsAddress" . }}
{{- with $address }}{{ $_ := set $spec "clusterIP" . }}{{ end }}
{{ include "pharos.service" (list . "dns" $dns.service $spec) }}
{{- $stub := list . "ConfigMap" ($dns.coredns.namespace | default .Release.Namespace) $dns.coredns.name }}
{{- $rendersStub := or $dns.clusterIP (not (include "pharos.hasRoles" .)) (and $address $dns.coredns.name (include "pharos.isNeededForRollback" $stub)) }}
{{- if or $rendersStub (not $dns.coredns.name) }}
---
# The stub domain for the cluster's CoreDNS. Unless dns.clusterIP is set, the setup Job writes it.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "pharos.metadata" (list . "coredns" $dns.coredns) | nindent 2 }}
{{- if $rendersStub }}
data:
  {{ $dns.coredns.key }}: |
    {{- include "pharos.stubDomain" (list . $address) | trim | nindent 4 }}
{{- end }}
{{- end }}
