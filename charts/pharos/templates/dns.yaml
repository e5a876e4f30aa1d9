{{- $address := include "pharos.dnsAddress" . }}
apiVersion: v1
kind: Service
metadata:
  {{- include "pharos.metadata" (list . "dns") | nindent 2 }}
spec:
  # Must be in the cluster's service range, and match the stub domain.
  clusterIP: {{ quote $address }}
  selector:
    {{- include "pharos.selector" (list . (ternary "agent" "server" .Values.agent.enabled)) | nindent 4 }}
  ports:
    - {name: dns, port: 53, targetPort: 8600, protocol: UDP}
    - {name: dns-tcp, port: 53, targetPort: 8600, protocol: TCP}
---
# The stub domain, to be added to the configuration of the cluster's CoreDNS.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Values.dns.coredns.name | default (print .Release.Name "-coredns") }}
  namespace: {{ .Values.dns.coredns.namespace | default .Release.Namespace | quote }}
data:
  {{ .Values.dns.coredns.key }}: |
    {{ .Values.domain }}:53 {
        errors
        forward . {{ $address }} {
            max_fails 0
        }
    }
