apiVersion: v2
name: sluice
description: A cluster of Sluice, a replacement for etcd 3.7
type: application
version: 0.11.0
appVersion: 0.11.0
