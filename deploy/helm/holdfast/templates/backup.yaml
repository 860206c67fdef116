{{- if .Values.backup.enabled -}}
{{- $name := include "holdfast.name" . -}}
{{- $backup := .Values.backup -}}
{{- if and .Values.tls.server.public (not $backup.url) -}}
{{- fail "A public certificate does not cover the name of the admin Service. Set backup.url to an https URL of the admin port that it covers." -}}
{{- end -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "holdfast.metadata" (list . "-backup") | nindent 2 }}
spec:
  schedule: {{ $backup.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ int64 $backup.timeoutSeconds }}
      template:
        metadata:
          labels:
            {{- include "holdfast.labels" . | nindent 12 }}
            app.kubernetes.io/component: backup
        spec:
          {{- include "holdfast.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "holdfast.container" . | nindent 14 }}
              workingDir: /backups
              # The script deletes old backups only after holdfastctl has verified the new one. The lock keeps a job
              # that was started by hand from deleting the partial file of another job.
              command:
                - bash
                - -euc
                - |
                  holdfastctl backup expect {{ $backup.maxAge }} --key-file /etc/holdfast/admin.key
                  exec 9>.lock
                  flock 9
                  rm -f {{ $name }}-[0-9]*Z.backup.*
                  holdfastctl backup "{{ $name }}-$(date -u +%Y%m%dT%H%M%SZ).backup" --key-file /etc/holdfast/admin.key{{ if $backup.withArchive }} --with-archive{{ end }}
                  printf '%s\n' {{ $name }}-[0-9]*Z.backup | head -n -{{ int64 $backup.keep }} | xargs -r rm -v
              env:
                - name: HOLDFAST_ADMIN_URL
                  value: {{ $backup.url | default (printf "https://%s-admin.%s.svc:9523" $name .Release.Namespace) | quote }}
                {{- if not .Values.tls.server.public }}
                - {name: HOLDFAST_CA, value: /etc/holdfast/ca.crt}
                {{- end }}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: secrets, mountPath: /etc/holdfast, readOnly: true}
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ $backup.existingClaim | default (print $name "-backups") }}
            - name: secrets
              projected:
                defaultMode: 288 # 0440
                sources:
                  - secret:
                      name: {{ $backup.existingSecret | default (include "holdfast.authSecret" .) }}
                      items: [{key: admin.key, path: admin.key}]
                  {{- if not .Values.tls.server.public }}
                  - secret:
                      name: {{ $name }}-server
                      items: [{key: ca.crt, path: ca.crt}]
                  {{- end }}
{{- if not $backup.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "holdfast.metadata" (list . "-backups") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $backup.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: {storage: {{ $backup.size | quote }}}
{{- end }}
{{- end }}
