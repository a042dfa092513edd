{{- $name := include "skein.name" . }}
{{- $replicas := include "skein.replicas" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "skein.labels" . | nindent 4 }}
  {{- if not $replicas }}
  annotations:
    skein/scaler-owns-replicas: 'true'
  {{- end }}
spec:
  {{- with $replicas }}
  replicas: {{ . }}
  {{- end }}
  serviceName: {{ $name }}-peers
  # None is ready before a majority is up.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  # Servers are also scaled to 0 to stop an application for a night. So volumes stay until somebody deletes them by name.
  persistentVolumeClaimRetentionPolicy: { whenScaled: Retain, whenDeleted: Retain }
  selector:
    matchLabels: {{- include "skein.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "skein.labels" . | nindent 8 }}
      annotations:
        skein/start: {{ include (print $.Template.BasePath "/configmap.yaml") . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext: {{- include "skein.podSecurity" . | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "skein.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "skein.selector" . | nindent 20 }}
          {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "skein.selector" . | nindent 14 }}
      containers:
        - name: skein
          image: {{ include "skein.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [sh, /etc/skein/start/start.sh]
          {{- with .Values.extraArgs }}
          args:
            {{- range . }}
            # A large number is not to be written as 8e+09.
            - {{ if kindIs "string" . }}{{ . | quote }}{{ else }}{{ int64 . | quote }}{{ end }}
            {{- end }}
          {{- end }}
          env:
            {{- if .Values.clusterKey.acceptSecretName }}
            - { name: ACCEPTED_KEY_FILE, value: /etc/skein/accepted-key/cluster-key }
            {{- end }}
            {{- include "skein.keyVariable" . | nindent 12 }}
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_UID
              valueFrom: { fieldRef: { fieldPath: metadata.uid } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: MACHINE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            # Pods have this label from Kubernetes 1.35 on. Before that the zone is empty.
            - name: ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - { name: DATA, value: /var/lib/skein/data }
          ports:
            - { name: etcd, containerPort: {{ .Values.service.port }} }
          securityContext: {{- include "skein.containerSecurity" . | nindent 12 }}
          # It answers: it may still read its log, or know no leader. Nothing else is mended by starting it again.
          startupProbe:
            httpGet: { path: /version, port: etcd, scheme: {{ include "skein.scheme" . }} }
            periodSeconds: 2
            failureThreshold: {{ .Values.startupFailureThreshold }}
          livenessProbe:
            httpGet: { path: /version, port: etcd, scheme: {{ include "skein.scheme" . }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A pod on a new volume is unready until the data is copied, so rollouts and the disruption budget wait for that.
          # It has caught up, and votes. Alarms are left out: they concern all servers at once, and if all were unready nobody
          # could reach one to mend that.
          readinessProbe:
            httpGet: { path: '/readyz?exclude=data_corruption', port: etcd, scheme: {{ include "skein.scheme" . }} }
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/skein }
            - { name: start, mountPath: /etc/skein/start, readOnly: true }
            - { name: key, mountPath: /etc/skein/key, readOnly: true }
            {{- if .Values.clusterKey.acceptSecretName }}
            - { name: accepted-key, mountPath: /etc/skein/accepted-key, readOnly: true }
            {{- end }}
            {{- if .Values.tls.secretName }}
            - { name: tls, mountPath: /etc/skein/tls, readOnly: true }
            {{- end }}
      volumes:
        - name: start
          configMap: { name: {{ $name }}-start }
        - name: key
          secret: { secretName: {{ include "skein.keySecret" . }}, defaultMode: 0440 }
        {{- with .Values.clusterKey.acceptSecretName }}
        - name: accepted-key
          secret: { secretName: {{ . }}, defaultMode: 0440 }
        {{- end }}
        {{- if .Values.tls.secretName }}
        - name: tls
          secret: { secretName: {{ .Values.tls.secretName }}, defaultMode: 0440 }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: {{- toYaml .Values.persistence.accessModes | nindent 10 }}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
