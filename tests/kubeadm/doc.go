// Package kubeadm tests docs/kubeadm.md, rolling restarts and the rescue of a namespace in docs/undo.md, with the real
// kubeadm, kube-apiserver, kube-controller-manager and etcd.
package kubeadm
