{{/* The labels that select the nodes. */}}
{{- define "hansom.nodes" -}}
app.kubernetes.io/name: hansom
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: node
{{- end }}

{{/* What follows the name of a pod in its host name. */}}
{{- define "hansom.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* What the pods of nodes and of backups share. */}}
{{- define "hansom.pod" -}}
automountServiceAccountToken: false
# Kubernetes would set variables such as HANSOM_PORT for the services.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{/* What their containers share. */}}
{{- define "hansom.container" -}}
{{- if not (kindIs "string" (.Values.image.tag | default "")) }}{{ fail "put image.tag in quotes, or use --set-string, because YAML reads it as a number" }}{{ end }}
image: {{ required "set image.repository to where you have pushed the image" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* Refuses fewer nodes than the StatefulSet has now, unless shrinkTo confirms their number. */}}
{{- define "hansom.confirmShrink" -}}
{{- $nodes := int .Values.nodes }}
{{- $confirmed := int .Values.shrinkTo }}
{{- /* Without an API server, as in `helm template`, the lookup finds nothing. */}}
{{- $now := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "replicas" 0 | int }}
{{- if and (lt $nodes $now) (ne $confirmed $nodes) }}
{{- fail (printf "this lowers nodes from %d to %d: drain the last nodes first, and confirm with --set shrinkTo=%d" $now $nodes $nodes) }}
{{- end }}
{{- /* --reuse-values keeps a confirmation. After a growth, it would confirm the next shrink. */}}
{{- if and $confirmed (ne $confirmed $nodes) }}
{{- fail (printf "shrinkTo is %d, but nodes is %d: clear it with --set shrinkTo=0" $confirmed $nodes) }}
{{- end }}
{{- end }}
