{{- /* Jobs that run before an upgrade or a rollback changes anything. Argo CD runs those of an upgrade also before the first
installation, when nothing else of this chart is there. helm upgrade --reuse-values may lack the values that turn them off. */}}
{{- $name := include "skein.name" . }}
{{- $jobs := list }}
{{- if ne (toString .Values.removeMembers) "false" }}
{{- $checks := ne (toString .Values.requireFailureMargin) "false" }}
{{- $check := include "skein.checkMargin" (dict "root" . "replacedFirst" "") }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if $checks }}
{{- $jobs = append $jobs (dict "name" "check" "hook" "pre-upgrade" "weight" -1 "script" $check) }}
{{- /* A failed upgrade stops at the last pod. A rollback replaces that one first, so it stops no second server. */}}
{{- $back := include "skein.checkMargin" (dict "root" . "replacedFirst" "last") }}
{{- $jobs = append $jobs (dict "name" "check-rollback" "hook" "pre-rollback" "weight" -1 "script" $back) }}
{{- end }}
{{- $jobs = append $jobs (dict "name" "check-size" "hook" "pre-rollback" "weight" 0 "script" (include "skein.checkSize" .)) }}
{{- if not (include "skein.autoscaleMax" .) }}
{{- $jobs = append $jobs (dict "name" "shrink" "hook" "pre-upgrade" "weight" 0 "script" (include "skein.shrink" .)) }}
{{- /* Fewer members have a smaller margin. */}}
{{- if and $checks $live (lt (int .Values.replicas) (int $live.spec.replicas)) }}
{{- $jobs = append $jobs (dict "name" "check-again" "hook" "pre-upgrade" "weight" 1 "script" $check) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $job := $jobs }}
{{- $labels := dict "app.kubernetes.io/name" "skein" "app.kubernetes.io/instance" $.Release.Name "app.kubernetes.io/component" $job.name }}
{{- with $ }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job.name }}
  labels: {{- toYaml $labels | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $job.hook }}
    helm.sh/hook-weight: {{ $job.weight | quote }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 300
  template:
    metadata:
      labels: {{- toYaml $labels | nindent 8 }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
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
      containers:
        - name: {{ $job.name }}
          image: {{ include "skein.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - sh
            - -c
            - |
              {{- if eq $job.hook "pre-rollback" }}{{ include "skein.rollbackExit" . | nindent 14 }}{{ end }}
              {{- $job.script | nindent 14 }}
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
{{- end }}
