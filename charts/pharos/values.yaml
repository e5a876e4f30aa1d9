# docs/guides/kubernetes.md describes installation. Every `config` takes the keys of docs/reference/configuration.md.
image:
  repository: pharos
  tag: ""  # Default: the chart's appVersion.
  pullSecrets: []

# Certificates name the datacenter and domain, so choose them before installing.
datacenter: dc1
domain: consul

# Agents to join instead of running servers: addresses or discovery expressions. Needs `secrets.create: false`.
externalServers: []

# Renders the Namespace, for `helm template`. `helm install` needs an existing one.
createNamespace: false

secrets:
  # With false, you provide the Secrets of templates/secrets.yaml. Tools that use `helm template` need false, because
  # they cannot read the existing Secrets and would generate new ones each time.
  create: true

acl:
  defaultPolicy: deny

server:
  replicas: 3
  storage: 1Gi
  storageClass: ""
  antiAffinity: required  # With `preferred`, servers may share a node.
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  config: {}

# Agents need the Pod Security level `privileged`: they store registrations in a directory of the node, which the kubelet
# creates for user 0, and so run as that user, without capabilities. Without agents, the servers answer DNS queries.
agent:
  enabled: true
  dataPath: /var/lib/pharos-agents  # Each release has a subdirectory.
  # Listen on the node's address. Needed for external servers that cannot reach pod addresses.
  hostNetwork: false
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}
  nodeSelector: {}
  tolerations:
    - operator: Exists
  priorityClassName: ""
  config: {}

dns:
  clusterIP: ""  # Default: the address of the Service `kubernetes`, with 53 in place of its final 1.
  # These resolve the host names that services have as their address.
  recursors: ["file:/etc/resolv.conf"]
  # The ConfigMap that receives the stub domain. k3s and AKS load {name: coredns-custom, namespace: kube-system,
  # key: pharos.server} by themselves.
  coredns:
    name: ""  # Default: RELEASE-coredns.
    namespace: ""  # Default: the release's.
    key: Corefile

# Runs `pharos sync kubernetes`, which puts Services into the catalog.
sync:
  enabled: false
  replicas: 2
  nodeName: k8s-sync  # Must differ between Kubernetes clusters that share servers.
  ingress: false
  args: []
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
