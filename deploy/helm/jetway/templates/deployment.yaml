{{- $labels := include "jetway.labels" . }}
{{- $host := ternary "[::]" "0.0.0.0" (default false .Values.ipv6) }}
{{- $imports := keys (default dict .Values.imports) | sortAlpha }}
{{- $firstPort := 10000 }}
{{- $monitorPort := 7931 }}
{{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString $monitorPort) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "jetway.name" . }}
  labels: {{ $labels }}
spec:
  replicas: {{ int .Values.replicas }}
  minReadySeconds: 3  # the mesh learns of a new pod before an old one stops
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ merge (fromJson $labels) (default dict .Values.podLabels) | toJson }}
      annotations: {{ mergeOverwrite $scrape (default dict .Values.podAnnotations) | toJson }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add .Values.drain.delaySeconds .Values.drain.timeoutSeconds 15 }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- range $key := list "affinity" "priorityClassName" "serviceAccountName" "topologySpreadConstraints" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- if not .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ $labels }}
      {{- end }}
      {{- $restricted := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
      securityContext: {{ mergeOverwrite $restricted (default dict .Values.podSecurityContext) | toJson }}
      containers:
        - name: agent
          image: {{ required "set `image` to the image from deploy/docker/agent.Dockerfile" .Values.image | quote }}
          imagePullPolicy: {{ quote .Values.imagePullPolicy }}
          args:
            - agent
            - --token-file=/token/token
            - --state=/state
            - --socket=$(JETWAY_SOCKET)
            - --monitor={{ $host }}:{{ $monitorPort }}
            - --trusted-network=*  # the NetworkPolicy chooses the clients
            - --drain-delay={{ int .Values.drain.delaySeconds }}s
            - --drain-timeout={{ int .Values.drain.timeoutSeconds }}s
            - {{ include "jetway.argument" (print "--log-level=" .Values.logLevel) }}
            - {{ include "jetway.argument" (print "--check=" (default "off" .Values.check)) }}
            {{- if .Values.strictReady }}
            - --strict-ready
            {{- end }}
            {{- range $name, $export := .Values.exports }}
            - {{ include "jetway.argument" (printf "--register=%s=%s" $name $export.address) }}
            {{- if hasKey $export "check" }}
            - {{ include "jetway.argument" (printf "--check-of=%s=%s" $name (default "off" $export.check)) }}
            {{- end }}
            {{- end }}
            {{- range $index, $name := $imports }}
            {{- $service := (get $.Values.imports $name).service | default $name }}
            - {{ include "jetway.argument" (printf "--forward=%s:%d=%s" $host (add $firstPort $index) $service) }}
            {{- end }}
          env:
            - {name: JETWAY_SOCKET, value: /state/agent.sock}  # also for `kubectl exec`
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: metrics, containerPort: {{ $monitorPort }}}
            {{- range $index, $name := $imports }}
            - {name: {{ include "jetway.port" $name }}, containerPort: {{ add $firstPort $index }}}
            {{- end }}
          startupProbe:  # the port opens when the pod has joined, and a restart wouldn't bring the issuer back
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 1
            failureThreshold: 1000000
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 5
          readinessProbe:  # it outlasts the restart of a relay, for which connections wait
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 5
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: state, mountPath: /state}
            - {name: token, mountPath: /token, readOnly: true}
      volumes:
        - name: state  # a restarted container stays the same member, and needs no issuer
          emptyDir: {medium: Memory}
        - name: token
          secret:
            secretName: {{ quote .Values.token.secret }}
            items: [{key: {{ quote .Values.token.key }}, path: token}]
