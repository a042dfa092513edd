# Servers that run. Raise it to add members, which join by themselves; lower it to remove the last ones.
replicas: 3
# How many servers the cluster began with. Never changed after the first install.
bootstrapReplicas: 3

# With a maximum the cluster sizes itself between replicas and max, through one more pod that may scale this StatefulSet.
# Before you set it back to 0, run skein scale disable, and set replicas to the number of servers.
autoscale:
  max: 0
  # How long fewer servers must have been enough.
  shrinkAfter: 15m
  # The mean CPU utilisation to size for, from 10 to 80. If null, the policy keeps its own, at first 50.
  targetUtilizationPercent: null
  # Leaves spec.replicas out of the StatefulSet, so that no rollback or sync resets the size. If null, helm install and helm
  # upgrade do so wherever that is safe. Set it to true for a new installation with Argo CD.
  omitReplicas: null

# With authentication: a secret whose entry user is NAME:PASSWORD of a user with the role root, for the hooks and the scaler.
userSecretName: ''

# An upgrade or rollback fails, and changes nothing, while a server is down and the cluster cannot lose another one.
requireFailureMargin: true

# Before there are fewer servers, a job removes the last ones from the membership. Like the check above it fails, and nothing is
# changed, if no server answers. False turns all hooks off, to correct a cluster that has never started.
removeMembers: true

image:
  repository: skein
  # If empty, the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Servers listen on all addresses of their pod. Without TLS the network can read data, keys and passwords, so one of
# the two must be said: a secret with tls.crt, tls.key and ca.crt, whose names are those that NOTES.txt lists; or insecure.
tls:
  secretName: ''
  # Lets in only clients with a certificate that ca.crt has issued; probes need none. The servers show tls.crt to each other then,
  # so that its usages, if it names any, must have "client auth" beside "server auth". More rules are extraArgs, such as
  # [--client-cert-allowed-cn, 'app,ops'], or [--tls-crl, /etc/skein/tls/ca.crl] if the secret has ca.crl.
  clientCertAuth: false
insecure: false
# Until users or clientCertAuth are enabled, clients need the key that skein auth key prints. True admits every client instead.
allowAnonymous: false

# A secret whose entry cluster-key has 64 hex digits. If empty, the chart makes one and keeps it, which only helm install and
# helm upgrade can do: Argo CD and helm template need a name here.
clusterKey:
  secretName: ''
  # During a rotation: a second such secret, whose key verifies but does not sign.
  acceptSecretName: ''

# More options of skein server, for instance [--auto-compaction-retention, 8h].
extraArgs: []
logLevel: info

resources:
  requests: { cpu: 500m, memory: 512Mi }
  limits: { memory: 2Gi }
# For the hook jobs and the scaler. If empty: 10m and 96Mi, limited to 256Mi, and to 500m if the servers have a CPU limit.
helperResources: {}

persistence:
  size: 10Gi
  # If empty, the cluster's default class.
  storageClass: ''
  accessModes: [ReadWriteOnce]

# Evictions, as by a node drain, stop at most one server at a time. Rolling updates ignore this: see requireFailureMargin.
podDisruptionBudget:
  maxUnavailable: 1

# How long a server may take to hand over and end; it takes about two seconds.
terminationGracePeriodSeconds: 30
# How long it may take to read its log after a crash: times two seconds.
startupFailureThreshold: 150

service:
  type: ClusterIP
  port: 7701
  annotations: {}

# Ports for single spaces, which clients of etcd use through a service of their own: { orders: 7801 } makes the service
# RELEASE-orders. The space itself is made by skein space create orders.
spacePorts: {}

# For Prometheus' operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ''
# Servers are kept on different nodes and spread over the zones, if there are any.
antiAffinity: preferred
