{{- /* Each command is a container. All of them can be repeated. */}}
{{- define "pharos.tokensPod" -}}
{{- $release := include "pharos.name" . -}}
spec:
  restartPolicy: OnFailure
  {{- range $kind := list "policy" "token" }}
  {{ ternary "initContainers" "containers" (eq $kind "policy") }}:
    {{- range $name, $rules := include "pharos.rules" $ | fromYaml }}
    - name: {{ $name }}-{{ $kind }}
      volumeMounts:
        - {name: secrets, mountPath: /secrets}
      env:
        - {name: ACCESSOR, valueFrom: {secretKeyRef: {name: {{ $release }}-root, key: {{ $name }}-accessor}}}
        - {name: SECRET, valueFrom: {secretKeyRef: {name: {{ $release }}-root, key: {{ $name }}-token}}}
      args:
        - acl
        - {{ $kind }}
        - create
        - -replace
        - -quiet
        - -token-file=/secrets/management-token
        - -ca-file=/secrets/ca.pem
        {{- include "pharos.serverFlags" $ | nindent 8 }}
        {{- /* Policies apply in all datacenters, whose releases may have the same name. */}}
        {{- $isOwn := and (eq $name "sync") (ne $.Values.sync.nodeName "k8s-sync") }}
        {{- $policy := print $release "-" $name (ternary "-$(ACCESSOR)" "" $isOwn) }}
        {{- if eq $kind "policy" }}
        - -name={{ $policy }}
        - {{ print "-rules=" $rules | quote }}
        {{- else }}
        - -description={{ $release }}-{{ $name }}
        - -policy-name={{ $policy }}
        - -accessor=$(ACCESSOR)
        - -secret=$(SECRET)
        {{- end }}
    {{- end }}
  {{- end }}
  volumes:
    - name: secrets
      secret:
        secretName: {{ $release }}-root
        defaultMode: 288  # 0440
        items: [{key: ca.pem, path: ca.pem}, {key: management-token, path: management-token}]
{{- end }}

{{- if not (or .Values.externalServers (include "pharos.hasRoles" .)) }}
{{- $values := include "pharos.jobValues" . | fromYaml }}
{{- $pod := include "pharos.pod" (dict "top" . "component" "tokens" "values" $values "pod" (include "pharos.tokensPod" .)) }}
{{- $name := printf "%s-tokens-%s" (include "pharos.name" .) (print $pod .Release.Revision | sha256sum | trunc 8) }}
# Creates the tokens of a release that has no setup Job.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "pharos.metadata" (list . "tokens" $values (dict "name" $name)) | nindent 2 }}
spec:
  backoffLimit: 1000
  template:
    {{- $pod | nindent 4 }}
{{- end }}
