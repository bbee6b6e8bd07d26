apiVersion: ha/v1
kind: Topology
name: t
nodes: [{role: etcd}]
etcd: {topology: external, version: "3.5"}
