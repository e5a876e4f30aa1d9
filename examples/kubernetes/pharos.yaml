# Three servers, an agent on each node, and service DNS for all pods:
#   kubectl apply -f pharos.yaml
# To forward the cluster's DNS queries to Pharos, see coredns.yaml in this directory.
apiVersion: v1
kind: Namespace
metadata:
  name: pharos
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: pharos
  namespace: pharos
data:
  common.hcl: |
    data_dir    = "/data"
    client_addr = "0.0.0.0"
    ports { grpc = 8502 }
    retry_join  = ["server-0.server", "server-1.server", "server-2.server"]
---
apiVersion: v1
kind: Service
metadata:
  name: server
  namespace: pharos
spec:
  clusterIP: None
  # Servers must find each other before they are ready, because readiness requires a leader.
  publishNotReadyAddresses: true
  selector: {app: pharos, role: server}
  ports:
    - {name: server, port: 8300}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: server
  namespace: pharos
spec:
  serviceName: server
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: pharos, role: server}
  template:
    metadata:
      labels: {app: pharos, role: server}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 1
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: pharos, role: server}
      containers:
        - name: pharos
          image: pharos
          args: [agent, -config-dir=/etc/pharos.d, -server, -bootstrap-expect=3]
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          readinessProbe:
            httpGet: {path: /v1/operator/autopilot/health, port: 8500}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/pharos.d}
      volumes:
        - name: config
          configMap: {name: pharos}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
---
# Pods register with their node's agent at `status.hostIP`, port 8500 or 8502.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: agent
  namespace: pharos
spec:
  selector:
    matchLabels: {app: pharos, role: agent}
  template:
    metadata:
      labels: {app: pharos, role: agent}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001}
      containers:
        - name: pharos
          image: pharos
          # Use the node's name, because a DaemonSet pod gets a new name each time it is created.
          args: [agent, -config-dir=/etc/pharos.d, -node=$(NODE)]
          env:
            - name: NODE
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
          ports:
            - {name: http, containerPort: 8500, hostPort: 8500}
            - {name: grpc, containerPort: 8502, hostPort: 8502}
            - {name: dns, containerPort: 8600, protocol: UDP}
            - {name: dns-tcp, containerPort: 8600}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          readinessProbe:
            httpGet: {path: /v1/dns/ready, port: 8500}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/pharos.d}
      volumes:
        - name: data
          emptyDir: {}
        - name: config
          configMap: {name: pharos}
---
apiVersion: v1
kind: Service
metadata:
  name: dns
  namespace: pharos
spec:
  # Must be in the cluster's service range and match the address in coredns.yaml.
  clusterIP: 10.96.0.53
  selector: {app: pharos, role: agent}
  ports:
    - {name: dns, port: 53, targetPort: dns, protocol: UDP}
    - {name: dns-tcp, port: 53, targetPort: dns-tcp}
