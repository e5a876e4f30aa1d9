# docs/reference/helm-chart.md describes the chart. Every `config` takes the keys of docs/reference/configuration.md.

# The prefix of all names, written RELEASE below. Default: the release's name. Set it for a subchart whose names would
# collide with others, and never change it.
fullnameOverride: ""

image:
  repository: pharos
  tag: ""  # Default: the chart's appVersion. Quote a tag such as "1.0" or "007", which YAML would change.
  digest: ""  # sha256:...
  pullPolicy: ""
  pullSecrets: []

# For all objects and pods.
commonLabels: {}
commonAnnotations: {}

# Certificates name the datacenter and domain, so choose them before installing.
datacenter: dc1
domain: consul

# Agents to join instead of running servers: addresses or discovery expressions. Needs `secrets.create: false`.
externalServers: []

# Renders the Namespace, for `helm template`. `helm install` needs an existing one.
createNamespace: false

secrets:
  create: true  # A Job creates the Secrets in the cluster. With false, you provide them.

rbac:
  # Set false if you may not create Roles, as with the role `edit`. Helm then generates the Secrets itself. The sync
  # always has its roles.
  create: true

acl:
  defaultPolicy: deny

metrics:
  # Adds the prometheus.io annotations, and the Secret RELEASE-metrics with a token that may read the metrics.
  enabled: false
  podMonitor:  # For the Prometheus Operator. Uses that token.
    enabled: false
    labels: {}
    interval: 15s

server:
  replicas: 3
  storage: 1Gi
  storageClass: ""
  antiAffinity: required  # With `preferred`, servers may share a node.
  config: {}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}
  service:  # RELEASE-api.
    type: ClusterIP
    annotations: {}
    labels: {}
    spec: {}  # Other fields, such as loadBalancerSourceRanges or ipFamilyPolicy.

  # `agent`, `sync` and `jobs` also take the rest of these.
  annotations: {}  # Of the StatefulSet.
  labels: {}
  podAnnotations: {}
  podLabels: {}
  # Each key replaces the chart's, and null removes it. Pods run as user and group 10001, without privileges.
  podSecurityContext: {}
  securityContext: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  topologySpreadConstraints: []
  priorityClassName: ""
  extraEnv: []
  extraInitContainers: []
  extraContainers: []
  extraVolumes: []
  extraVolumeMounts: []

# Agents need the Pod Security level `privileged`: they store registrations in a directory of the node, which the kubelet
# creates for user 0, and so run as that user, without capabilities. Without agents, the servers answer DNS queries.
agent:
  enabled: true
  dataPath: /var/lib/pharos-agents  # Each release has a subdirectory.
  # Listen on the node's address. Needed for external servers that cannot reach pod addresses. A second such release
  # needs other `ports` in its `config`.
  hostNetwork: false
  nodeNamePrefix: ""  # For clusters that share servers and have nodes of the same name.
  updateStrategy: {}
  config: {}
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}
  service:  # RELEASE-agent.
    type: ClusterIP
    annotations: {}
    labels: {}
    spec: {}
  tolerations:
    - operator: Exists

dns:
  clusterIP: ""  # Default: the current address, else usually the one that ends in 53. See docs/guides/kubernetes.md.
  service:  # RELEASE-dns.
    type: ClusterIP
    annotations: {}
    labels: {}
    spec: {}
  # These resolve the host names that services have as their address.
  recursors: ["file:/etc/resolv.conf"]
  # The ConfigMap that receives the stub domain. k3s and AKS load {name: coredns-custom, namespace: kube-system,
  # key: pharos.server} by themselves. Its other keys stay, unless `clusterIP` is set, with which the release owns it.
  coredns:
    name: ""  # Default: RELEASE-coredns.
    namespace: ""  # Default: the release's.
    key: Corefile

# Runs `pharos sync kubernetes`, which puts Services into the catalog.
sync:
  enabled: false
  replicas: 2
  nodeName: k8s-sync  # Must differ between Kubernetes clusters that share servers.
  namespaces: []  # Syncs only these, with a Role in each instead of a ClusterRole.
  ingress: false
  # Makes `helm uninstall` deregister what was synced. Not for `helm template`.
  purgeOnUninstall: false
  args: []
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    # The sync keeps up to 256 MiB of objects, and needs twice that while it lists them.
    limits: {memory: 640Mi}

# The Jobs. They have the servers' nodeSelector, tolerations, priorityClassName and security contexts unless these are set.
jobs:
  # For manifests that are changed after rendering, as by kustomize: a Job cannot be changed. Not for `helm --wait`.
  removeWhenFinished: false
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 128Mi}
