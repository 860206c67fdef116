{{- $name := include "holdfast.name" . -}}
{{- $ids := untilStep 1 (add1 .Values.replicas | int) 1 -}}
{{- $listeners := merge (include "holdfast.listeners" . | fromYaml) (dict "admin" 9523 "metrics" 9463) -}}

{{- /* The Raft log stores the members, so another number of pods would not change the membership. */ -}}
{{- $installed := dig "metadata" "annotations" "holdfast/members" "" (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) -}}
{{- if and $installed (ne $installed (toString (len $ids))) -}}
{{- fail (printf "The cluster was installed with %s nodes, and replicas cannot be changed. Set replicas=%s." $installed $installed) -}}
{{- end -}}

{{- /* The configuration keys that the chart controls. An empty value closes a listener that the image opens. */ -}}
{{- $members := list -}}
{{- range $id := $ids -}}
{{- $members = append $members (printf "%d=%s-%d.%s-nodes.%s.svc.%s:9453" $id $name $id $name $.Release.Namespace $.Values.clusterDomain) -}}
{{- end -}}
{{- $config := dict
      "auto-init" "yes"
      "initial-cluster" (join "," $members)
      "data-dir" "/var/lib/holdfast/data"
      "control-socket" "/run/holdfast/control.sock"
      "cluster-listen" ":9453"
      "cluster-token-file" "/etc/holdfast/auth/cluster-token"
      "initial-admin-key-file" "/etc/holdfast/auth/admin.key"
      "cluster-ca" "/etc/holdfast/nodes/$(HOLDFAST_NODE_ID)/ca.crt"
      "cluster-cert" "/etc/holdfast/nodes/$(HOLDFAST_NODE_ID)/tls.crt"
      "cluster-key" "/etc/holdfast/nodes/$(HOLDFAST_NODE_ID)/tls.key"
      "tls-cert" "/etc/holdfast/server/tls.crt"
      "tls-key" "/etc/holdfast/server/tls.key"
      "queue-domain" .Values.queueDomain
      "sqs-tls-listen" "" "amqp-tls-listen" "" "sqs-listen" "" "amqp-listen" "" -}}
{{- range $listener, $port := $listeners -}}
{{- $_ := set $config (printf "%s-listen" $listener) (printf "%s:%d" $.Values.listenAddress (int $port)) -}}
{{- end -}}
{{- if or $listeners.sqs $listeners.amqp -}}
{{- $_ := set $config "allow-plaintext" "yes" -}}
{{- end -}}
{{- range $key, $value := .Values.config -}}
{{- if or (hasKey $config $key) (has $key (list "node-id" "cluster-token" "initial-admin-key")) -}}
{{- fail (printf "The chart sets config.%s itself. Remove it, and see values.yaml for the corresponding value." $key) -}}
{{- end -}}
{{- /* YAML reads `yes` as a boolean, and Helm would print a large number in exponential notation. */ -}}
{{- if kindIs "bool" $value -}}
{{- $value = ternary "yes" "no" $value -}}
{{- else if kindIs "float64" $value -}}
{{- $value = int64 $value -}}
{{- end -}}
{{- $_ := set $config $key (toString $value) -}}
{{- end -}}
{{- $config = merge $config (dict "cluster-name" (printf "%s/%s" .Release.Namespace .Release.Name | trunc 64)) -}}

apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "holdfast.metadata" (list . "") | nindent 2 }}
  annotations:
    holdfast/members: {{ len $ids | quote }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ len $ids }}
  # The number in a pod's name is its node id, and node ids start at 1.
  ordinals: {start: 1}
  # All pods start together, because a new cluster forms only when all its nodes are running.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: {{ .Values.minReadySeconds }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      {{- include "holdfast.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "holdfast.selector" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      # Allows time for preStop, the leadership transfer, drain-secs and the final fsync.
      terminationGracePeriodSeconds: {{ add 45 (get $config "drain-secs" | default 5) }}
      affinity:
        podAntiAffinity:
          {{- $nodes := dict "matchLabels" (include "holdfast.selector" . | fromYaml) | toJson }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {{ $nodes }}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector: {{ $nodes }}
            {{- end }}
      containers:
        - name: holdfast
          {{- include "holdfast.container" . | nindent 10 }}
          args: [--config, env]
          env:
            - name: HOLDFAST_NODE_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            {{- range $key, $value := $config }}
            - name: HOLDFAST_{{ $key | upper | replace "-" "_" }}
              value: {{ $value | quote }}
            {{- end }}
          ports:
            - {name: cluster, containerPort: 9453}
            {{- range $listener, $port := $listeners }}
            - {name: {{ $listener }}, containerPort: {{ $port }}}
            {{- end }}
          # Allows ten minutes to load a large log and snapshot. The other probes start afterwards.
          startupProbe:
            httpGet: {path: /startupz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            # The pause lets the Services remove this pod. SIGTERM then transfers leadership and drains the clients.
            preStop:
              exec: {command: [sleep, "5"]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: run, mountPath: /run/holdfast}
            - {name: secrets, mountPath: /etc/holdfast, readOnly: true}
      volumes:
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        # All pods of a StatefulSet have the same volumes, so each pod receives the certificates of all nodes.
        - name: secrets
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret:
                  name: {{ include "holdfast.authSecret" . }}
                  items:
                    - {key: cluster-token, path: auth/cluster-token}
                    - {key: admin.key, path: auth/admin.key}
              - secret:
                  name: {{ $name }}-server
                  items:
                    - {key: tls.crt, path: server/tls.crt}
                    - {key: tls.key, path: server/tls.key}
              {{- range $id := $ids }}
              - secret:
                  name: {{ $name }}-node-{{ $id }}
                  items:
                    {{- range list "ca.crt" "tls.crt" "tls.key" }}
                    - {key: {{ . }}, path: nodes/{{ $id }}/{{ . }}}
                    {{- end }}
              {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [{{ .Values.persistence.accessMode }}]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size | quote }}}
