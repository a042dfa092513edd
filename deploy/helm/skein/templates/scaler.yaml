{{- if include "skein.autoscaleMax" . }}
{{- $name := include "skein.name" . }}
{{- $endpoints := list (printf "%s.%s.svc:%v" $name .Release.Namespace .Values.service.port) }}
{{- range $i := until 3 }}
{{- $endpoints = append $endpoints (include "skein.address" (dict "name" $name "ordinal" $i "namespace" $.Release.Namespace "port" $.Values.service.port)) }}
{{- end }}
{{- $labels := dict "app.kubernetes.io/name" "skein" "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/component" "scaler" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-scaler
  labels: {{- toYaml $labels | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-scaler
  labels: {{- toYaml $labels | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ $name }}]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-scaler
  labels: {{- toYaml $labels | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-scaler }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-scaler, namespace: {{ .Release.Namespace | quote }} }
---
# Sets the scaling policy, and keeps the StatefulSet at the number that the cluster asks for. The service names only
# servers that know a leader, so the first pods are endpoints too.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-scaler
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  replicas: 1
  selector:
    matchLabels: {{- toYaml $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml $labels | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}-scaler
      securityContext: {{- include "skein.podSecurity" . | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      initContainers:
        - name: first-size
          image: {{ include "skein.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - node
            - -e
            - {{ .Files.Get "files/first-size.cjs" | toJson }}
          env:
            - { name: ACCOUNT, value: /var/run/secrets/kubernetes.io/serviceaccount }
            - { name: STATEFUL_SET, value: {{ $name }} }
            - { name: MIN, value: {{ .Values.replicas | quote }} }
          securityContext: {{- include "skein.containerSecurity" . | nindent 12 }}
          resources: {{- include "skein.helperResources" . | nindent 12 }}
      containers:
        - name: scaler
          image: {{ include "skein.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [skein]
          args:
            - scale
            - run
            - --kubernetes={{ $name }}
            - --min={{ .Values.replicas }}
            - --max={{ include "skein.autoscaleMax" . }}
            - --shrink-after={{ .Values.autoscale.shrinkAfter | default "15m" }}
            {{- with .Values.autoscale.targetUtilizationPercent }}
            - --target-utilization={{ . }}
            {{- end }}
            - --endpoints={{ join "," $endpoints }}
            {{- range compact (splitList " " (include "skein.trust" .)) }}
            - {{ . }}
            {{- end }}
          {{- include "skein.userEnv" . | nindent 10 }}
          securityContext: {{- include "skein.containerSecurity" . | nindent 12 }}
          resources: {{- include "skein.helperResources" . | nindent 12 }}
          {{- if .Values.tls.secretName }}
          volumeMounts:
            - { name: tls, mountPath: /etc/skein/tls, readOnly: true }
      volumes:
        - name: tls
          secret: { secretName: {{ .Values.tls.secretName }}, defaultMode: 0440 }
          {{- end }}
{{- end }}
