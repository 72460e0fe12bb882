# examples/helm_values.yaml has the values of a usual relay.

image:
  # Build the image from the repository's Dockerfile, and push it to your registry.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The relay's file, as a tree or as text: --set-file relay=config/relay.yaml. It goes into a ConfigMap, so give each
# secret as {file: PATH} or ${VARIABLE}. A change replaces the pod, which then applies the file.
relay:

# Further files beside it, by their names, such as a connector's configuration or a CA.
files: {}

# The names of existing Secrets. The key KEY of the Secret NAME becomes the file /secrets/NAME/KEY.
secrets: []

# Variables for ${VARIABLE} in the file, in the forms of a container's env and envFrom.
env: []
envFrom: []

# Kubernetes lets no upgrade change these three values. To change one, delete the StatefulSet first; its claim stays.
persistence:
  # Without a volume each new pod goes on from the source and Kafka. That needs "confirm: kafka" and "adopt: true"
  # below "source", which are the defaults. The node's disk then needs the room. A takeover from a connector
  # needs the volume until its pipeline has "start_offset" and sends.
  enabled: true
  size: 20Gi
  # The default is the cluster's.
  storageClass: ""

resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}

# Settings of the relay's own PostgreSQL.
postgresql:
  shared_buffers: 256MB
  max_wal_size: 4GB

# An existing ServiceAccount, such as one with a role of AWS.
serviceAccountName: ""

# Both need the Prometheus Operator, and "metrics" in the file. The labels are for the selectors of your Prometheus.
podMonitor:
  enabled: false
  labels: {}
# The rules cover all relays that a Prometheus scrapes, so turn them on in one release only.
alerts:
  enabled: false
  labels: {}

podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
