# The defaults of the 0.3.0 chart.
image:
  repository: pharos
  tag: ''
  pullSecrets: []
datacenter: dc1
domain: consul
externalServers: []
createNamespace: false
secrets: {create: true}
acl: {defaultPolicy: deny}
server:
  replicas: 3
  storage: 1Gi
  storageClass: ''
  antiAffinity: required
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''
  config: {}
agent:
  enabled: true
  dataPath: /var/lib/pharos-agents
  hostNetwork: false
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 512Mi}
  nodeSelector: {}
  tolerations:
  - {operator: Exists}
  priorityClassName: ''
  config: {}
dns:
  clusterIP: ''
  recursors: ['file:/etc/resolv.conf']
  coredns: {name: '', namespace: '', key: Corefile}
sync:
  enabled: false
  replicas: 2
  nodeName: k8s-sync
  ingress: false
  args: []
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''
