image:
  # Where you have pushed the image, as in registry.example.net/hansom. Required.
  repository: ""
  # The default is the version of the chart.
  tag: ""
  pullSecrets: []

# The first three nodes are the seeds, so there are at least three. Drain a node before you lower
# this.
nodes: 3

# The Secret with the files of `hansom init`. It is mounted at /etc/hansom.
configSecret: hansom-config

# Set it to false after the first start. An empty node then only ever joins this cluster.
bootstrap: true

tls:
  # A Secret with tls.crt and tls.key, as cert-manager writes it. Without it, let an ingress end
  # TLS. The certificate needs the names RELEASE.NAMESPACE.svc and *.RELEASE-nodes.NAMESPACE.svc.
  secret: ""
  # The key of the authority's certificate in that Secret. Empty for a public authority.
  caKey: ca.crt

storage:
  size: 20Gi
  # Empty for the default class.
  className: ""

resources:
  requests: { cpu: "2", memory: 4Gi }
  limits: { memory: 4Gi }

# No two nodes run in one such domain. Empty allows it, for a trial on one machine.
spreadOver: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
podAnnotations: {}

service:
  # Nodes limit strangers by their address. So other types get externalTrafficPolicy: Local, which
  # keeps it.
  type: ClusterIP
  annotations: {}

backup:
  # s3://BUCKET/PREFIX. Without it and without a claim, there are no backups.
  url: ""
  # A Secret with variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION, and
  # HANSOM_CLUSTER if you have named the cluster.
  envSecret: ""
  # In the place of the URL: a PersistentVolumeClaim that exists.
  claim: ""
  schedule: "0 * * * *"
  keepDays: 30
