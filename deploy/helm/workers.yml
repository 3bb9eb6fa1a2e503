# The workers of the pool `upper`: docs/containers.md. Each pod is a member of the mesh, and needs no gateway.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: workers
spec:
  replicas: 0
  strategy:
    rollingUpdate: {maxUnavailable: 0}  # an old worker stops only when a new one serves
  selector:
    matchLabels: {app: workers}
  template:
    metadata:
      labels: {app: workers}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "7931"}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 120  # longer than a job and the upload of its answer
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: worker
          image: jetway-worker  # your own, such as deploy/compose/agents/Dockerfile makes
          imagePullPolicy: IfNotPresent
          command: [jetway, agent, --state=/state, "--monitor=0.0.0.0:7931", --strict-ready, --]
          args: [jetway, serve, upper, --exec, "sleep 0.5; tr a-z A-Z"]
          env:
            - name: JETWAY_JOIN_TOKEN
              valueFrom:
                secretKeyRef: {name: worker-token, key: token}
          ports:
            - {name: metrics, containerPort: 7931}
          startupProbe:  # it waits for as long as the issuer is down
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 1
            failureThreshold: 1000000
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: state, mountPath: /state}
      volumes:
        - {name: state, emptyDir: {medium: Memory}}
