# Three nodes of clusterluck that find each other by DNS. They need a secret first:
#
#   kubectl create secret generic clusterluck --from-file=cookie --from-file=token
#
# docs/how-to/deploy-on-kubernetes.md shows how to create it, and what scaling does.
# docs/how-to/rotate-the-cookie.md shows how to rotate the cookie.
apiVersion: v1
kind: Service
metadata:
  name: clusterluck
  labels: {app: clusterluck}
spec:
  clusterIP: None
  # Nodes are ready when they have met each other: they must find each other before.
  publishNotReadyAddresses: true
  selector: {app: clusterluck}
  ports:
    # The seed dns+srv:NAME looks up _clusterluck._tcp.NAME, which needs this port name.
    - {name: clusterluck, port: 7022}
    - {name: http, port: 7080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: clusterluck
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: clusterluck}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: clusterluck
  labels: {app: clusterluck}
spec:
  serviceName: clusterluck
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: clusterluck}
  template:
    metadata:
      labels: {app: clusterluck}
    spec:
      # Otherwise a service of this name sets CLUSTERLUCK_PORT, which is a flag.
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 20
      # Prefer separate machines. DoNotSchedule turns the preference into a requirement.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: clusterluck}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: clusterluck
          image: clusterluck
          imagePullPolicy: IfNotPresent # give each build a tag of its own
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # For commands: kubectl exec clusterluck-0 -- /clusterluck status
            - {name: CLUSTERLUCK_HOSTNAME, value: $(POD_IP)}
            - {name: CLUSTERLUCK_COOKIE_FILE, value: /secret/cookie}
          args:
            - serve
            - --id=$(POD_NAME)
            - --host=$(POD_IP)
            - --meet=clusterluck:7022
            - --data-dir=/data
            - --evict-after=5m
            - --readmit
            - --cookie-file=/secret/cookie
            - --http=0.0.0.0:7080
            - --http-token-file=/secret/token
            - --log-format=json
          ports:
            - {name: clusterluck, containerPort: 7022}
            - {name: http, containerPort: 7080}
          livenessProbe:
            httpGet: {path: /healthz, port: http}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /secret, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: clusterluck, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        # The pods stay pending unless the cluster has a default StorageClass, or you set storageClassName.
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 64Mi}
