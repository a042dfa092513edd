# Runs Skein in kubeadm's static pod for etcd: kubeadm init|join --patches THIS-DIRECTORY
- { op: replace, path: /spec/containers/0/image, value: registry.example/skein }
- { op: add, path: /spec/containers/0/command/0, value: skein }
# kube-apiserver compacts.
- { op: add, path: /spec/containers/0/command/-, value: --auto-compaction-retention=0 }
# kubeadm's keys and data directory belong to root.
- { op: add, path: /spec/securityContext/runAsUser, value: 0 }
