# The address of the HTTP API. It leads only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: carts
spec:
  ports:
    - {name: http, port: 80, targetPort: http}
---
# The seed through which the nodes find each other. It must also list the pods that are not
# ready: a new pod is not ready before it has joined, and a terminating one still holds states.
apiVersion: v1
kind: Service
metadata:
  name: carts-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - {name: clusterluck, port: 7022}
