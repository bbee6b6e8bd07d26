# It needs only python3.
#
# The run fails: a leader that has lost its peers serves stale reads. docs/systems/find-a-bug.md fixes the bug.
apiVersion: ha/v1
kind: System
name: kv-store
description: The small key-value store of the tutorial, with its bug.

roles:
  server:
    count: 3
    command: [python3, "{here}/kv_store.py", --listen, "{address}:8000", --peers, "{peers}", --data, "{data}"]
    ready: {http: "8000/health"}
    leader: {http: "8000/status", pointer: /is_leader}

client: {type: http, port: 8000, read: "GET /kv/{key}", write: "PUT /kv/{key}"}
promises: [linearizable]
