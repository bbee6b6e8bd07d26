apiVersion: ha/v1
kind: System
name: redis-safe
roles:
  server:
    command: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
    ready: {tcp: 6379, send: "PING\r\n", contains: PONG}
client: {type: redis}
promises: [durable]
ready_within: 30s
