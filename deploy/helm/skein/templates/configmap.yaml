{{- include "skein.check" . }}
{{- $name := include "skein.name" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-start
  labels: {{- include "skein.labels" . | nindent 4 }}
  annotations:
    skein/bootstrap-replicas: {{ .Values.bootstrapReplicas | quote }}
data:
  # The first servers begin the cluster together. Whoever comes with an empty directory while it runs joins it, one of the first
  # too: it is late, was removed before and is wanted again, or takes the place of the one that lost this volume. Both options
  # count at a server's first start only.
  #
  # A server that was removed never starts again on its data, which is put aside if the server is wanted. The pod in which it was
  # removed is not: its end comes within minutes, and until then it would join once more. So it waits for longer than that.
  start.sh: |
    set -eu
    ordinal=${POD_NAME##*-}
    # All addresses of the pod, which has none of IPv4 if the cluster has only IPv6.
    case "${POD_IP:-}" in *:*) any='[::]' ;; *) any=0.0.0.0 ;; esac
    running={{ $name }}.{{ .Release.Namespace }}.svc:{{ .Values.service.port }}
    {{- if not (include "skein.autoscaleMax" .) }}
    if grep -qs '^  "removed": true' "$DATA/identity.json"; then
      if [ -z "${POD_UID:-}" ] || [ "$POD_UID" != "$(cat "$DATA.pod" 2>/dev/null)" ] ||
        [ -n "$(find "$DATA/identity.json" -mmin +10)" ]; then
        member=$(sed -n 's/^  "member": "\([0-9a-f]*\)".*/\1/p' "$DATA/identity.json")
        mv "$DATA" "$DATA-of-removed-$member"
        echo "The data of the removed member $member is in $DATA-of-removed-$member now. Delete it once nobody needs it." >&2
      fi
    elif [ -n "${POD_UID:-}" ]; then
      # A full disk must not keep the server from starting, because it still answers reads.
      [ "$POD_UID" = "$(cat "$DATA.pod" 2>/dev/null)" ] || echo "$POD_UID" >"$DATA.pod" || true
    fi
    {{- end }}
    # With authentication the cluster refuses the question, which also shows that it runs.
    is_running() {
      answer=$(skein member list --timeout 3s --endpoints "$running"{{ include "skein.trust" . }} 2>&1) ||
        case "$answer" in *authentication-failed* | *permission-denied*) ;; *) return 1 ;; esac
    }
    if [ "$ordinal" -lt {{ .Values.bootstrapReplicas }} ] && [ ! -e "$DATA/identity.json" ] &&
      ! ls -d "$DATA"-of-removed-* >/dev/null 2>&1 &&
      {{- if include "skein.autoscaleMax" . }}
      ! ls -d "$DATA"/removed-* >/dev/null 2>&1 &&
      {{- end }}
      ! is_running; then
      set -- --cluster {{ include "skein.cluster" . }} "$@"
    else
      set -- --join "$running"{{ if include "skein.autoscaleMax" . }} --rejoin{{ end }} "$@"
    fi
    # Each pod decides by its own environment: during a rollout, pods of the previous revision run this script too.
    if [ -n "${ACCEPTED_KEY_FILE:-}" ]; then set -- --accept-cluster-key-file "$ACCEPTED_KEY_FILE" "$@"; fi
    exec skein server --name "$POD_NAME" --data "$DATA" \
      --listen "$any:{{ .Values.service.port }}" \
      --advertise "$POD_NAME.{{ $name }}-peers.{{ .Release.Namespace }}.svc:{{ .Values.service.port }}" \
      --zone "${ZONE:-}" --machine "${MACHINE:-}" \
      {{- with .Values.spacePorts }}
      --listen-space "{{ range $i, $space := keys . | sortAlpha }}{{ if $i }},{{ end }}{{ $space }}=$any:{{ get $.Values.spacePorts $space }}{{ end }}" \
      {{- end }}
      --cluster-key-file /etc/skein/key/cluster-key --log-level {{ .Values.logLevel }} --log-to stderr \
      {{- if .Values.tls.secretName }}
      --tls-cert /etc/skein/tls/tls.crt --tls-key /etc/skein/tls/tls.key --tls-ca /etc/skein/tls/ca.crt \
      {{- if .Values.tls.clientCertAuth }}
      --client-cert-auth \
      {{- end }}
      {{- else }}
      --insecure \
      {{- end }}
      {{- if .Values.allowAnonymous }}
      --allow-anonymous \
      {{- end }}
      "$@"
