{{- /* Values of an older release, which helm upgrade --reuse-values takes, do not have it. */}}
{{- if and (ne (toString .Values.removeMembers) "false") (not (include "skein.autoscaleMax" .)) }}
{{- $name := include "skein.name" . }}
# Runs before an upgrade changes anything, and does nothing if no server is taken away. Argo CD runs it also before the first
# installation, when nothing else of this chart is there.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-shrink
  labels:
    app.kubernetes.io/name: skein
    app.kubernetes.io/instance: {{ .Release.Name }}
    app.kubernetes.io/component: shrink
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 300
  template:
    metadata:
      labels:
        app.kubernetes.io/name: skein
        app.kubernetes.io/instance: {{ .Release.Name }}
        app.kubernetes.io/component: shrink
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext: {{- include "skein.podSecurity" . | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: shrink
          image: {{ include "skein.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - sh
            - -c
            - |
              {{- include "skein.shrink" . | nindent 14 }}
          securityContext: {{- include "skein.containerSecurity" . | nindent 12 }}
          {{- if .Values.tls.secretName }}
          volumeMounts:
            - { name: tls, mountPath: /etc/skein/tls, readOnly: true }
      volumes:
        - name: tls
          secret: { secretName: {{ .Values.tls.secretName }}, defaultMode: 0440 }
          {{- end }}
{{- end }}
