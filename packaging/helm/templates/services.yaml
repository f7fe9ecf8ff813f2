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
