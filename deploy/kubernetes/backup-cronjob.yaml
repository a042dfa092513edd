# Nightly backup of the Helm release "db" to an S3 bucket, followed by pruning. Set the image, the endpoints and the target, then:
#
#   kubectl create secret generic db-backup --from-env-file=backup.env
#   kubectl apply -f backup-cronjob.yaml
#   kubectl create job first-backup --from=cronjob/db-backup
#
# backup.env sets AWS_ENDPOINT_URL (or AWS_REGION), AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and with authentication
# SKEIN_USER=root:PASSWORD. The secret db-backup-tls has ca.crt and a client certificate, tls.crt and tls.key. Without mTLS,
# delete --tls-cert and --tls-key, and without users set SKEIN_KEY to the output of `skein auth key`. Without TLS,
# also delete --tls-ca and the volume.
#
# To encrypt, mount a secret with the key into both containers, and give both --encryption-key-file.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: db-backup
spec:
  schedule: 0 3 * * *
  # A target admits one writer at a time.
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A retry resumes the backup.
      backoffLimit: 3
      # A hung job would block all later ones.
      activeDeadlineSeconds: 72000
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            fsGroup: 1000
            seccompProfile: { type: RuntimeDefault }
          # The backup is an init container, so a failed backup prunes nothing.
          initContainers:
            - name: backup
              image: &image skein:0.13.0
              args:
                - backup
                - create
                - &target s3://backups/skein
                - --endpoints=db-skein.default.svc:7701
                - --tls-ca=/etc/skein/tls/ca.crt
                - --tls-cert=/etc/skein/tls/tls.crt
                - --tls-key=/etc/skein/tls/tls.key
              envFrom: &credentials
                - secretRef: { name: db-backup }
              resources: &resources
                requests: { cpu: 250m, memory: 256Mi }
                limits: { cpu: '2', memory: 2Gi }
              securityContext: &restricted
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: tmp, mountPath: /tmp }
                - { name: tls, mountPath: /etc/skein/tls, readOnly: true }
          containers:
            - name: prune
              image: *image
              args: [backup, prune, *target, --keep, 14d]
              envFrom: *credentials
              resources: *resources
              securityContext: *restricted
              volumeMounts:
                - { name: tmp, mountPath: /tmp }
          volumes:
            - name: tmp
              emptyDir: {}
            - name: tls
              secret: { secretName: db-backup-tls, defaultMode: 288 } # 0440
