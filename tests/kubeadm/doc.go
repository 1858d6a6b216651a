// Package kubeadm tests docs/kubeadm.md and rolling restarts with the real kubeadm, kube-apiserver and etcd.
package kubeadm
