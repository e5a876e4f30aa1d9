# Adds the stub domain `consul` to CoreDNS. This is kubeadm's default ConfigMap plus a `consul:53` block.
# Copy that block into your own ConfigMap, then run:
#   kubectl -n kube-system rollout restart deployment coredns
apiVersion: v1
kind: ConfigMap
metadata:
  name: coredns
  namespace: kube-system
data:
  Corefile: |
    .:53 {
        errors
        health {
           lameduck 5s
        }
        ready
        kubernetes cluster.local in-addr.arpa ip6.arpa {
           pods insecure
           fallthrough in-addr.arpa ip6.arpa
           ttl 30
        }
        prometheus :9153
        forward . /etc/resolv.conf
        cache 30
        loop
        reload
        loadbalance
    }
    consul:53 {
        errors
        forward . 10.96.0.53 {
            max_fails 0
        }
    }
