# A campaign of the lab that is too large for one machine: ten pods, each with a tenth of the seeds.
#
#   kubectl apply -f lab-campaign.yaml
#   kubectl get job skein-lab --watch        # complete, or failed if a seed failed
#   kubectl logs --selector=job-name=skein-lab --tail=-1 --max-log-requests=10 > campaign.log
#   skein lab merge campaign.log
#
# Each run is a line of the log as soon as it has ended. To change the number of pods, change it at all three places.
apiVersion: batch/v1
kind: Job
metadata:
  name: skein-lab
spec:
  completionMode: Indexed
  completions: 10
  parallelism: 10
  # A pod whose seeds fail has done its work: its log says which.
  backoffLimitPerIndex: 0
  ttlSecondsAfterFinished: 86400
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: lab
          image: skein:0.13.0
          args:
            - lab
            - run
            - --seeds
            - '10000'
            - --shard
            - $(JOB_COMPLETION_INDEX)/10
            - --workers
            - '4'
            - --results
            - /dev/stdout
            - --out
            - /tmp/failures
          resources:
            requests:
              cpu: '4'
              memory: 4Gi
            limits:
              memory: 8Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: failures
              mountPath: /tmp
      volumes:
        - name: failures
          emptyDir: {}
