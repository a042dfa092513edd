apiVersion: v2
name: skein
description: Several servers that act as one, for etcd v3 clients
type: application
version: 0.13.0
appVersion: 0.13.0
kubeVersion: '>=1.27.0-0'
