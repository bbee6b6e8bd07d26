# SECRET
apiVersion: chaos-mesh.org/v1alpha1
kind: HTTPChaos
metadata: {name: slow, namespace: SECRET, annotations: {token: SECRET}}
spec:
  mode: one
  selector: {labelSelectors: {app: SECRET}}
  path: /SECRET
  request_headers: {Authorization: SECRET}
  duration: SECRET
