{{- if .Values.sync.enabled }}
{{- $sync := list . "sync" }}
{{- $role := printf "%s:%s-sync" .Release.Namespace .Release.Name }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "pharos.metadata" $sync | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote $role }}
rules:
  - {apiGroups: [""], resources: [services, nodes], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  {{- if .Values.sync.ingress }}
  - {apiGroups: [networking.k8s.io], resources: [ingresses], verbs: [list, watch]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ quote $role }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ .Release.Name }}-sync, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "pharos.metadata" $sync | nindent 2 }}
spec:
  replicas: {{ .Values.sync.replicas }}
  selector:
    matchLabels:
      {{- include "pharos.selector" $sync | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "pharos.selector" $sync | nindent 8 }}
    spec:
      serviceAccountName: {{ .Release.Name }}-sync
      {{- include "pharos.pod" $sync | nindent 6 }}
      containers:
        - name: sync
          {{- include "pharos.container" . | nindent 10 }}
          args:
            - sync
            - kubernetes
            - -listen=:8080
            - -consul-node-name={{ .Values.sync.nodeName }}
            - -token-file=/secrets/token
            {{- if .Values.externalServers }}
            - -http-addr={{ .Release.Name }}-agent.{{ .Release.Namespace }}.svc:8500
            {{- else }}
            {{- include "pharos.serverFlags" . | nindent 12 }}
            {{- end }}
            {{- if .Values.sync.ingress }}
            - -enable-ingress
            {{- end }}
            {{- range .Values.sync.args }}
            - {{ quote . }}
            {{- end }}
          resources:
            {{- toYaml .Values.sync.resources | nindent 12 }}
          readinessProbe:
            httpGet: {path: /health/ready, port: 8080}
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - {name: secrets, mountPath: /secrets}
      volumes:
        - name: secrets
          secret: {secretName: {{ .Release.Name }}-sync, defaultMode: 288}
{{- end }}
