// Package kubeadm tests docs/kubeadm.md with the real kubeadm, kube-apiserver and etcd.
package kubeadm
