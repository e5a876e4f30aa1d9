apiVersion: v2
name: pharos
description: Service discovery through DNS, compatible with Consul
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.30.0-0"
