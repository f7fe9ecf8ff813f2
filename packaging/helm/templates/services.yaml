# For clients. It leads only to nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: Local
  {{- end }}
  selector: {{- include "hansom.nodes" . | nindent 4 }}
  ports:
    - { name: http, port: 8001 }
---
# For emergencies. A node without a majority is not ready, but still takes them.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-sos
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: Local
  {{- end }}
  publishNotReadyAddresses: true
  selector: {{- include "hansom.nodes" . | nindent 4 }}
  ports:
    - { name: sos, port: 9001 }
---
# Gives each pod a host name. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "hansom.nodes" . | nindent 4 }}
  ports:
    - { name: peer, port: 7101 }
{{- if .Values.metrics }}
---
# For a ServiceMonitor, which selects it by these labels. Nodes that are not ready have metrics too.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-metrics
  labels:
    app.kubernetes.io/name: hansom
    app.kubernetes.io/instance: {{ .Release.Name }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "hansom.nodes" . | nindent 4 }}
  ports:
    - { name: metrics, port: 8002 }
{{- end }}
