# `.ci/release` installs the packages of this file. It never runs it.
apiVersion: ha/v1
kind: System
name: release-tools
packages:
  conda-forge: [actionlint=1.7.12, shellcheck=0.11.0, python=3.15]
roles:
  tool: {count: 1, command: [actionlint], ready: {tcp: 8000}}
client: {type: http, port: 8000, read: "GET /{key}", write: "PUT /{key}"}
promises: [linearizable]
