{{- define "skein.name" -}}
{{- if contains "skein" .Release.Name }}{{ .Release.Name | trunc 40 | trimSuffix "-" }}{{ else }}{{ printf "%s-skein" (.Release.Name | trunc 34 | trimSuffix "-") }}{{ end }}
{{- end }}

{{- define "skein.selector" -}}
app.kubernetes.io/name: skein
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: server
{{- end }}

{{- define "skein.labels" -}}
{{ include "skein.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | quote }}
{{- end }}

{{- define "skein.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "skein.keySecret" -}}
{{ .Values.clusterKey.secretName | default (printf "%s-cluster-key" (include "skein.name" .)) }}
{{- end }}

{{- define "skein.scheme" -}}
{{ if .Values.tls.secretName }}HTTPS{{ else }}HTTP{{ end }}
{{- end }}

{{/* Where one server is found by the others, whether it is ready or not. */}}
{{- define "skein.address" -}}
{{ .name }}-{{ .ordinal }}.{{ .name }}-peers.{{ .namespace }}.svc:{{ .port }}
{{- end }}

{{/* NAME=ADDRESS of those that the cluster began with. */}}
{{- define "skein.cluster" -}}
{{- $name := include "skein.name" . -}}
{{- $list := list -}}
{{- range $i := until (int .Values.bootstrapReplicas) -}}
{{- $list = append $list (printf "%s-%d=%s" $name $i (include "skein.address" (dict "name" $name "ordinal" $i "namespace" $.Release.Namespace "port" $.Values.service.port))) -}}
{{- end -}}
{{ join "," $list }}
{{- end }}

{{- define "skein.podSecurity" -}}
runAsNonRoot: true
runAsUser: 1000
runAsGroup: 1000
fsGroup: 1000
fsGroupChangePolicy: OnRootMismatch
seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "skein.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end }}

{{/* The most servers, or nothing if the size is fixed. Values of an older release have no autoscale. */}}
{{- define "skein.autoscaleMax" -}}
{{- with (.Values.autoscale | default dict).max }}{{ int . }}{{ end }}
{{- end }}

{{/*
spec.replicas, or nothing if the scaler alone writes it: a number in the release would come back with a rollback or a sync.
Removing the field from a release resets it to 1, unless server-side apply finds another owner. Until then an upgrade
repeats the present number.
*/}}
{{- define "skein.replicas" -}}
{{- $omit := toString (.Values.autoscale | default dict).omitReplicas -}}
{{- if not (include "skein.autoscaleMax" .) -}}
{{- .Values.replicas -}}
{{- else if ne $omit "true" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "skein.name" .) -}}
{{- $isSafe := and (not $live) .Release.IsInstall (lookup "v1" "ConfigMap" .Release.Namespace "").kind -}}
{{- if $live -}}
{{- $isSafe = or (hasKey ($live.metadata.annotations | default dict) "skein/scaler-owns-replicas") (include "skein.hasOtherOwner" $live) -}}
{{- end -}}
{{- if or (eq $omit "false") (not $isSafe) }}{{ if $live }}{{ $live.spec.replicas }}{{ else }}{{ .Values.replicas }}{{ end }}{{ end -}}
{{- end -}}
{{- end }}

{{/* Not empty if Helm applies this object server-side, and a write to its scale subresource owns spec.replicas. */}}
{{- define "skein.hasOtherOwner" -}}
{{- $isApplied := false -}}
{{- $isScaled := false -}}
{{- range .metadata.managedFields -}}
{{- if and (eq .manager "helm") (eq .operation "Apply") }}{{ $isApplied = true }}{{ end -}}
{{- if and (eq (.subresource | default "") "scale") (hasKey (get .fieldsV1 "f:spec" | default dict) "f:replicas") }}{{ $isScaled = true }}{{ end -}}
{{- end -}}
{{- if and $isApplied $isScaled }}true{{ end -}}
{{- end }}

{{/* The key by which the command passes for the owner. Optional, because Argo CD runs hooks before a secret exists. */}}
{{- define "skein.keyVariable" -}}
- name: SKEIN_KEY
  valueFrom: { secretKeyRef: { name: {{ include "skein.keySecret" . | quote }}, key: cluster-key, optional: true } }
{{- end }}

{{/* The credentials of the hooks and the scaler. autoscale.userSecretName is the earlier name of userSecretName. */}}
{{- define "skein.userEnv" -}}
env:
  {{- include "skein.keyVariable" . | nindent 2 }}
  {{- with .Values.userSecretName | default (.Values.autoscale | default dict).userSecretName }}
  - name: SKEIN_USER
    valueFrom: { secretKeyRef: { name: {{ . | quote }}, key: user } }
  {{- end }}
{{- end }}

{{/* What cannot work is said before anything is installed. */}}
{{- define "skein.check" -}}
{{- if and (not .Values.tls.secretName) (not .Values.insecure) }}
{{- fail "Without TLS the network can read data, keys and passwords: set tls.secretName, or insecure=true where the network is trusted." }}
{{- end }}
{{- if and .Values.tls.clientCertAuth (not .Values.tls.secretName) }}
{{- fail "tls.clientCertAuth needs tls.secretName: without TLS nobody shows a certificate." }}
{{- end }}
{{- with include "skein.autoscaleMax" . }}
{{- if or (lt (int $.Values.replicas) 3) (gt (int $.Values.replicas) (int .)) }}
{{- fail "With autoscale.max, replicas is the minimum: it must be from 3 to autoscale.max." }}
{{- end }}
{{- end }}
{{- $name := include "skein.name" . }}
{{- $map := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-start" $name) }}
{{- if $map }}
{{- $begun := index $map.metadata.annotations "skein/bootstrap-replicas" }}
{{- if and $begun (ne $begun (toString .Values.bootstrapReplicas)) }}
{{- fail (printf "This cluster began with %s servers: bootstrapReplicas stays %s. To add servers raise replicas." $begun $begun) }}
{{- end }}
{{- /* Servers with --rejoin would undo the shrink job's removals, and then be stopped with their replicas. */}}
{{- if and (not (include "skein.autoscaleMax" .)) (contains " --rejoin" (get ($map.data | default dict) "start.sh")) }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and $live (lt (int .Values.replicas) (int $live.spec.replicas)) }}
{{- fail (printf "This cluster sizes itself and has %d servers. Keep autoscale.max, or run skein scale disable and set replicas=%d." (int $live.spec.replicas) (int $live.spec.replicas)) }}
{{- end }}
{{- end }}
{{- else if lt (int .Values.replicas) (int .Values.bootstrapReplicas) }}
{{- fail "replicas is less than bootstrapReplicas: the cluster could not begin." }}
{{- end }}
{{- end }}

{{/* What the command needs to trust the servers. */}}
{{- define "skein.trust" -}}
{{ if .Values.tls.secretName }} --tls-ca /etc/skein/tls/ca.crt{{ if .Values.tls.clientCertAuth }} --tls-cert /etc/skein/tls/tls.crt --tls-key /etc/skein/tls/tls.key{{ end }}{{ end }}
{{- end }}

{{/* The start of a hook's script. It sets $ask to the options that reach the cluster. */}}
{{- define "skein.hookStart" -}}
set -eu
# The service comes with the first servers. If there is none, there is no cluster to ask either.
service={{ include "skein.name" . }}.{{ .Release.Namespace }}.svc
if node -e 'require("node:dns").lookup(process.argv[1], (error) => process.exit(error?.code === "ENOTFOUND" ? 0 : 1))' "$service"; then
  exit 0
fi
ask="--endpoints $service:{{ .Values.service.port }}{{ include "skein.trust" . }}"
{{- end }}

{{/* Helm leaves a release pending if a pre-rollback hook fails, so such a script names the way out whenever it does. */}}
{{- define "skein.rollbackExit" -}}
trap '[ $? -eq 0 ] || echo "Helm now refuses upgrades, because the release is pending-rollback. Before anything else, roll back to the revision that helm history shows as deployed: helm rollback {{ .Release.Name }} REVISION --no-hooks --namespace {{ .Release.Namespace }}" >&2' EXIT
{{- end }}

{{/* Fails while the cluster cannot afford a rolling update. */}}
{{- define "skein.checkMargin" -}}
{{ include "skein.hookStart" .root }}
skein status --json $ask | REPLACED_FIRST={{ .replacedFirst }} node -e '
{{ .root.Files.Get "files/check-margin.cjs" | replace "'" "'\\''" }}'
{{- end }}

{{/* Before a smaller number of servers is rolled out: those that will be gone stop being members, the last one first. */}}
{{- define "skein.shrink" -}}
{{- $name := include "skein.name" . -}}
{{ include "skein.hookStart" . }}
members=$(skein member list --json $ask)
ordinal=999
while [ "$ordinal" -ge {{ .Values.replicas }} ]; do
  case "$members" in
    *"\"{{ $name }}-$ordinal\""*) skein member remove "{{ $name }}-$ordinal" $ask ;;
  esac
  ordinal=$((ordinal - 1))
done
{{- end }}

{{/*
Fails a rollback that would stop members. Unlike an upgrade it removes none: this script was rendered long before it runs,
and the servers of a later revision may rejoin by themselves.
*/}}
{{- define "skein.checkSize" -}}
{{- $name := include "skein.name" . -}}
{{- $replicas := include "skein.replicas" . -}}
{{ include "skein.hookStart" . }}
{{- if not $replicas }}
# A release of a fixed size has spec.replicas, and removing that field resets it to 1.
scaling=$(skein scale show --json $ask)
case "$scaling" in *'"policy":{'*) exit 0 ;; esac
echo "This rollback from a fixed size could stop all servers but one. Set autoscale.max with helm upgrade instead." >&2
exit 1
{{- else }}
members=$(skein member list --json $ask)
ordinal=999
while [ "$ordinal" -ge {{ $replicas }} ]; do
  case "$members" in
    *"\"{{ $name }}-$ordinal\""*)
      echo "This rollback would stop the member {{ $name }}-$ordinal. First scale to {{ $replicas }} servers with helm upgrade." >&2
      exit 1 ;;
  esac
  ordinal=$((ordinal - 1))
done
{{- end }}
{{- end }}

{{/* A ResourceQuota refuses a pod that omits a resource which it counts, so the hooks and the scaler name what the servers name. */}}
{{- define "skein.helperResources" -}}
{{- $resources := dict "requests" (dict "cpu" "10m" "memory" "96Mi") "limits" (dict "memory" "256Mi") -}}
{{- if ((.Values.resources | default dict).limits | default dict).cpu }}{{ $_ := set $resources.limits "cpu" "500m" }}{{ end -}}
{{- toYaml (.Values.helperResources | default $resources) -}}
{{- end }}
