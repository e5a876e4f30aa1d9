{{- /* `helm template -s templates/secrets.yaml | kubectl create -f -` supplies a release that has secrets.create=false. */}}
{{- if and .Values.secrets.create (include "pharos.hasRoles" .) }}
{{- include "pharos.setupJob" (list . "upgrade") }}
{{- end }}

{{- /* What cli/chart/secrets.cc does, for a release without the setup Job. Helm can then read the cluster; see checks.yaml. */}}
{{- $release := include "pharos.name" . }}
{{- $wasRendered := include "pharos.isNeededForRollback" (list . "Secret" .Release.Namespace (print $release "-server")) }}
{{- if and .Values.secrets.create (or $wasRendered (not (include "pharos.hasRoles" .))) }}
{{- $root := dict }}
{{- range $key, $value := (lookup "v1" "Secret" .Release.Namespace (print $release "-root")).data }}
{{- $_ := set $root $key (b64dec $value) }}
{{- end }}
{{- if and (not $root) (lookup "apps/v1" "StatefulSet" .Release.Namespace (print $release "-server") | dig "status" "readyReplicas" 0) }}
{{- fail (printf "the Secret %s-root is missing while the servers run; restore it from a backup" $release) }}
{{- end }}
{{- $zone := printf "%s.%s" .Values.datacenter .Values.domain }}
{{- $root = merge $root (dict "zone" $zone "gossip-key" (randBytes 32) "management-token" uuidv4) }}
{{- if ne $root.zone $zone }}
{{- fail (printf "datacenter and domain are %s; expected %s, with which the release was first installed" $zone $root.zone) }}
{{- end }}
{{- range append (include "pharos.rules" . | fromYaml | keys) "sync" }}
{{- $root = merge $root (dict (print . "-token") uuidv4 (print . "-accessor") uuidv4) }}
{{- end }}
{{- if not (hasKey $root "ca.pem") }}
{{- $ca := genCA "Pharos CA" 3650 }}
{{- $root = merge (dict "ca.pem" $ca.Cert "ca-key.pem" $ca.Key) (omit $root "server.pem" "client.pem") }}
{{- end }}
{{- $api := printf "%s-api.%s.svc" $release .Release.Namespace }}
{{- range $kind, $names := dict "server" (list $api) "client" list }}
{{- if not (hasKey $root (print $kind ".pem")) }}
{{- $ca := buildCustomCert (get $root "ca.pem" | b64enc) (get $root "ca-key.pem" | b64enc) }}
{{- $name := printf "%s.%s" $kind $zone }}
{{- $signed := genSignedCert $name (list "127.0.0.1") (concat (list $name "localhost") $names) 3650 $ca }}
{{- $root = merge (dict (print $kind ".pem") $signed.Cert (print $kind "-key.pem") $signed.Key) $root }}
{{- end }}
{{- end }}

{{- $secrets := dict "root" $root "sync" (dict "token" (get $root "sync-token") "ca.pem" (get $root "ca.pem")) }}
{{- if include "pharos.hasMetrics" . }}{{ $_ := set $secrets "metrics" (dict "token" (get $root "metrics-token")) }}{{ end }}
{{- range $component, $kind := dict "server" "server" "agent" "client" }}
{{- $tokens := dict "agent" (get $root "agent-token") "dns" (get $root "dns-token") }}
{{- $config := dict "encrypt" (get $root "gossip-key") "acl" (dict "enabled" true "default_policy" $.Values.acl.defaultPolicy "tokens" $tokens) }}
{{- $_ := set $config "tls" (dict
  "defaults" (dict "ca_file" "/tls/ca.pem" "cert_file" "/tls/cert.pem" "key_file" "/tls/key.pem")
  "internal_rpc" (dict "verify_incoming" true "verify_outgoing" true "verify_server_hostname" true)) }}
{{- if eq $component "server" }}
{{- $_ := set $tokens "initial_management" (get $root "management-token") }}
{{- $_ := set $config "ports" (dict "https" 8501) }}
{{- end }}
{{- $_ := set $secrets $component (dict "secure.json" (toPrettyJson $config) "ca.pem" (get $root "ca.pem")
  "cert.pem" (get $root (print $kind ".pem")) "key.pem" (get $root (print $kind "-key.pem"))) }}
{{- end }}

{{- range $component, $files := $secrets }}
{{- /* Helm refuses to adopt one that a setup Job creates. */}}
{{- $found := lookup "v1" "Secret" $.Release.Namespace (print $release "-" $component) }}
{{- if or (not (or $found (include "pharos.hasRoles" $))) (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $found) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "pharos.metadata" (list $ $component (dict "annotations" (dict "helm.sh/resource-policy" "keep"))) | nindent 2 }}
data:
  {{- range $name, $text := $files }}
  {{ $name }}: {{ b64enc $text }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
