{{- if and .Values.externalServers .Values.secrets.create }}
{{- fail (printf "externalServers is set; expected secrets.create=false and your own Secret %s-agent" .Release.Name) }}
{{- end }}
{{- if and .Values.externalServers (not .Values.agent.enabled) }}
{{- fail "externalServers is set; expected agent.enabled=true" }}
{{- end }}
{{- if gt (len .Release.Name) 40 }}
{{- fail (printf "the release name has %d characters; expected at most 40" (len .Release.Name)) }}
{{- end }}

{{- if .Values.secrets.create }}
{{- /* RELEASE-root holds all that is generated. Only what it lacks is generated again. */}}
{{- $root := dict }}
{{- range $key, $value := (lookup "v1" "Secret" .Release.Namespace (print .Release.Name "-root")).data }}
{{- $_ := set $root $key (b64dec $value) }}
{{- end }}
{{- $zone := printf "%s.%s" .Values.datacenter .Values.domain }}
{{- $root = merge $root (dict "zone" $zone "gossip-key" (randBytes 32) "management-token" uuidv4) }}
{{- if ne $root.zone $zone }}
{{- fail (printf "datacenter and domain are %s; expected %s, with which the release was first installed" $zone $root.zone) }}
{{- end }}
{{- range list "agent" "dns" "sync" }}
{{- $root = merge $root (dict (print . "-token") uuidv4 (print . "-accessor") uuidv4) }}
{{- end }}
{{- if not (hasKey $root "ca.pem") }}
{{- $ca := genCA "Pharos CA" 3650 }}
{{- $root = merge (dict "ca.pem" $ca.Cert "ca-key.pem" $ca.Key) (omit $root "server.pem" "client.pem") }}
{{- end }}
{{- $api := printf "%s-api.%s.svc" .Release.Name .Release.Namespace }}
{{- range $kind, $names := dict "server" (list $api) "client" list }}
{{- if not (hasKey $root (print $kind ".pem")) }}
{{- $ca := buildCustomCert (get $root "ca.pem" | b64enc) (get $root "ca-key.pem" | b64enc) }}
{{- $name := printf "%s.%s" $kind $zone }}
{{- $signed := genSignedCert $name (list "127.0.0.1") (concat (list $name "localhost") $names) 3650 $ca }}
{{- $root = merge (dict (print $kind ".pem") $signed.Cert (print $kind "-key.pem") $signed.Key) $root }}
{{- end }}
{{- end }}

{{- $secrets := dict "root" $root "sync" (dict "token" (get $root "sync-token") "ca.pem" (get $root "ca.pem")) }}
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
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "pharos.metadata" (list $ $component) | nindent 2 }}
  {{- if eq $component "root" }}
  annotations:
    # The servers' volumes outlive the release, and are of no use without it.
    helm.sh/resource-policy: keep
  {{- end }}
data:
  {{- range $name, $text := $files }}
  {{ $name }}: {{ b64enc $text }}
  {{- end }}
{{- end }}
{{- end }}
