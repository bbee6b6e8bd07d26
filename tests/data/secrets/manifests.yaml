# SECRET
apiVersion: v1
kind: Secret
metadata: {name: login, annotations: {note: SECRET}}
stringData: {password: SECRET}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, labels: {note: SECRET}}
data: {url: "postgres://me:SECRET@db"}
---
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  tolerations: [{operator: Exists}]
  volumes: [{name: login, secret: {secretName: login}}]
  containers:
    - name: app
      image: app
      args: [--token=SECRET]
      env: [{name: TOKEN, value: SECRET}]
      volumeMounts: [{name: login, mountPath: /login}]
      readinessProbe:
        httpGet: {port: 8080, path: "/?key=SECRET", httpHeaders: [{name: X-Key, value: SECRET}]}
