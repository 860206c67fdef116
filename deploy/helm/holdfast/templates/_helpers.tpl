{{/* The name of the StatefulSet, and the prefix of all other names. A CronJob's name may have 52 characters. */}}
{{- define "holdfast.name" -}}
{{- $name := ternary .Release.Name (printf "%s-holdfast" .Release.Name) (contains "holdfast" .Release.Name) -}}
{{- if gt (len $name) 45 -}}
{{- fail (printf "The name %s has more than 45 characters. Choose a shorter release name." $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* The labels that select the nodes. They do not match the backup job's pods. */}}
{{- define "holdfast.selector" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end -}}

{{- define "holdfast.labels" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The metadata of an object. The argument is a list of the root context and the suffix of the object's name. */}}
{{- define "holdfast.metadata" -}}
name: {{ include "holdfast.name" (first .) }}{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "holdfast.labels" (first .) | nindent 2 }}
{{- end -}}

{{- define "holdfast.authSecret" -}}
{{- .Values.auth.existingSecret | default (printf "%s-auth" (include "holdfast.name" .)) -}}
{{- end -}}

{{/* The open listeners for clients, as a YAML map from the listener's name to its port in the container. */}}
{{- define "holdfast.listeners" -}}
websocket: 9443
{{- range $name, $port := dict "sqs-tls" 9513 "amqp-tls" 5671 "sqs" 9503 "amqp" 5672 }}
{{- if (get $.Values.listeners $name).enabled }}
{{ $name }}: {{ $port }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The host names of the server certificate, as a JSON list. They include every form of the name of both Services and
     of each pod. */}}
{{- define "holdfast.serverNames" -}}
{{- $name := include "holdfast.name" . -}}
{{- $names := .Values.tls.server.dnsNames -}}
{{- with .Values.queueDomain -}}
{{- $names = concat $names (list . (printf "*.%s" .)) -}}
{{- end -}}
{{- if not .Values.tls.server.public -}}
{{- $hosts := list $name (printf "%s-admin" $name) -}}
{{- range $id := untilStep 1 (add1 .Values.replicas | int) 1 -}}
{{- $hosts = append $hosts (printf "%s-%d.%s-nodes" $name $id $name) -}}
{{- end -}}
{{- range $host := $hosts -}}
{{- $long := printf "%s.%s" $host $.Release.Namespace -}}
{{- $names = concat $names (list $host $long (printf "%s.svc" $long) (printf "%s.svc.%s" $long $.Values.clusterDomain)) -}}
{{- end -}}
{{- /* Clients of `kubectl port-forward` connect to localhost. */ -}}
{{- $names = append $names "localhost" -}}
{{- end -}}
{{- if not $names -}}
{{- fail "tls.server.public leaves the certificate without a name. Set tls.server.dnsNames or queueDomain." -}}
{{- end -}}
{{- $names | uniq | toJson -}}
{{- end -}}

{{/* The fields that the pods of the nodes and of the backup job share. */}}
{{- define "holdfast.pod" -}}
automountServiceAccountToken: false
# The variables that Kubernetes defines for Services could be mistaken for HOLDFAST_* configuration.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $key, $value := dict "imagePullSecrets" .Values.image.pullSecrets "nodeSelector" .Values.nodeSelector "tolerations" .Values.tolerations "priorityClassName" .Values.priorityClassName }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The fields that the containers share. The backup job needs as much memory as a node, because it loads the state to
     verify the backup. */}}
{{- define "holdfast.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
resources:
  requests: {cpu: {{ .Values.cpu | quote }}, memory: {{ .Values.memory | quote }}}
  limits: {memory: {{ .Values.memory | quote }}}
{{- end -}}
