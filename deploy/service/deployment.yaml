apiVersion: apps/v1
kind: Deployment
metadata:
  name: carts
spec:
  replicas: 3 # remove this line if an autoscaler sets the number
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 25%}
  template:
    spec:
      # Otherwise a service named clusterluck sets CLUSTERLUCK_PORT, which is a setting.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # docs/reference/shutdown.md has the waits and their sums.
      # A shutdown normally takes about 6 s. The last pod waits for its replacement, which can
      # need 45 s to find it through the DNS cache.
      terminationGracePeriodSeconds: 90
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: carts}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: service
          image: carts
          imagePullPolicy: IfNotPresent # give each build a tag of its own
          env:
            - name: CLUSTERLUCK_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # The node listens here, and commands connect here: kubectl exec deploy/carts -- /clusterluck status
            - name: CLUSTERLUCK_HOSTNAME
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: CLUSTERLUCK_MEET, value: "carts-nodes:7022"} # kustomize's namePrefix does not change this name
            - {name: CLUSTERLUCK_COOKIE_FILE, value: /secret/cookie}
            - {name: CLUSTERLUCK_HTTP, value: "0.0.0.0:7080"}
            - {name: CLUSTERLUCK_HTTP_TOKEN_FILE, value: /secret/token}
            - {name: CLUSTERLUCK_LOG_FORMAT, value: json}
            # A pod's name never returns, so its ID must leave the ring, and later be forgotten.
            - {name: CLUSTERLUCK_LEAVE_ON_EXIT, value: "true"}
            - {name: CLUSTERLUCK_EVICT_AFTER, value: 5m}
            # Dead pods can outnumber their replacements, which would then never be a majority.
            - {name: CLUSTERLUCK_EVICT_QUORUM, value: "2"}
            - {name: CLUSTERLUCK_READMIT, value: "true"}
            - {name: CLUSTERLUCK_FORGET_AFTER, value: 1h}
            # The garbage collector does not know the container's memory limit. Change the two together.
            - {name: GOMEMLIMIT, value: 450MiB}
            # With this key in the secret, the example keeps its states in PostgreSQL.
            - name: DATABASE_URL
              valueFrom: {secretKeyRef: {name: carts, key: database-url, optional: true}}
          ports:
            - {name: clusterluck, containerPort: 7022}
            - {name: http, containerPort: 7080}
          livenessProbe:
            httpGet: {path: /cluster/healthz, port: http}
            timeoutSeconds: 5 # a restart loses the states in memory
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /cluster/readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: carts, defaultMode: 0440}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: carts
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: carts}
