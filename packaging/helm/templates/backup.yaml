{{- $backup := .Values.backup }}
{{- $tls := .Values.tls }}
{{- $hasAuthority := and $tls.secret $tls.caKey }}
{{- if or $backup.url $backup.claim -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        spec:
          {{- include "hansom.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "hansom.container" . | nindent 14 }}
              args:
                - backup
                - create
                - {{ $backup.url | default "/var/backups/hansom" | quote }}
                - --keep-days={{ $backup.keepDays }}
                - --keys=/etc/hansom/token-keys.json
                - --node={{ ternary "http" "https" (empty $tls.secret) }}://{{ .Release.Name }}.{{ .Release.Namespace }}.svc:8001
                {{- if $hasAuthority }}
                - --ca-file=/etc/hansom-tls/ca.crt
                {{- end }}
              {{- with $backup.envSecret }}
              envFrom: [{ secretRef: { name: {{ . }} } }]
              {{- end }}
              volumeMounts:
                - { name: keys, mountPath: /etc/hansom, readOnly: true }
                {{- if $hasAuthority }}
                - { name: authority, mountPath: /etc/hansom-tls, readOnly: true }
                {{- end }}
                {{- if $backup.claim }}
                - { name: backups, mountPath: /var/backups/hansom }
                {{- end }}
          volumes:
            - name: keys
              secret:
                secretName: {{ .Values.configSecret }}
                defaultMode: 0440
                items: [{ key: token-keys.json, path: token-keys.json }]
            {{- if $hasAuthority }}
            - name: authority
              secret:
                secretName: {{ $tls.secret }}
                items: [{ key: {{ $tls.caKey }}, path: ca.crt }]
            {{- end }}
            {{- with $backup.claim }}
            - { name: backups, persistentVolumeClaim: { claimName: {{ . }} } }
            {{- end }}
{{- end }}
