{{- /*
The generated Secrets. Each one is first looked up in the Kubernetes cluster, so an upgrade does not replace it. Helm
retains these Secrets on uninstall, because the retained volumes are usable only with the same cluster token.
*/ -}}

{{- /* Renders a Secret. The argument has the fields root, suffix, type, data (in base64) and optionally annotations. */ -}}
{{- define "holdfast.secret" }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "holdfast.metadata" (list .root .suffix) | nindent 2 }}
  annotations: {{ merge (dict "helm.sh/resource-policy" "keep") (.annotations | default dict) | toJson }}
type: {{ .type }}
data: {{ toJson .data }}
{{- end -}}

{{- /*
Renders the Secret of a CA and the Secrets of the certificates that it signs. The argument has the fields root, suffix
(of the CA's Secret), addresses, and hosts, which maps the suffix of each certificate's Secret to its host names.
A certificate is replaced if its inputs have changed or if less than a third of its validity remains.
*/ -}}
{{- define "holdfast.certificates" -}}
{{- $root := .root -}}
{{- $name := include "holdfast.name" $root -}}
{{- $days := int $root.Values.tls.days -}}
{{- $now := now | unixEpoch | int64 -}}
{{- $ca := "" -}}
{{- with (lookup "v1" "Secret" $root.Release.Namespace (print $name .suffix)).data -}}
{{- $ca = buildCustomCert (get . "tls.crt") (get . "tls.key") -}}
{{- else -}}
{{- $ca = genCA (print $name .suffix) 7305 -}}
{{- end -}}
{{- include "holdfast.secret" (dict "root" $root "suffix" .suffix "type" "kubernetes.io/tls"
      "data" (dict "tls.crt" (b64enc $ca.Cert) "tls.key" (b64enc $ca.Key))) -}}
{{- range $suffix, $hosts := .hosts -}}
{{- $inputs := list $ca.Cert $hosts $.addresses $days $root.Values.tls.revision | toJson | sha256sum -}}
{{- $old := lookup "v1" "Secret" $root.Release.Namespace (print $name $suffix) -}}
{{- $data := $old.data -}}
{{- $renewAt := dig "metadata" "annotations" "holdfast/renew-at" "0" $old | int64 -}}
{{- if or (ne $inputs (dig "metadata" "annotations" "holdfast/inputs" "" $old)) (ge $now $renewAt) -}}
{{- $cert := genSignedCert (print $name $suffix) $.addresses $hosts $days $ca -}}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $cert.Cert) "tls.key" (b64enc $cert.Key) -}}
{{- $renewAt = add $now (div (mul $days 86400 2) 3) -}}
{{- end -}}
{{- include "holdfast.secret" (dict "root" $root "suffix" $suffix "type" "kubernetes.io/tls" "data" $data
      "annotations" (dict "holdfast/inputs" $inputs "holdfast/renew-at" (toString $renewAt))) -}}
{{- end -}}
{{- end -}}

{{- $name := include "holdfast.name" . -}}
{{- $tls := .Values.tls -}}

{{- /* With access to a cluster, looking up a list returns a non-empty object even if the list has no items. */ -}}
{{- if or (not .Values.auth.existingSecret) (has "generated" (list $tls.nodes.source $tls.server.source)) -}}
{{- if not (or .Values.allowOfflineSecrets (lookup "v1" "Service" .Release.Namespace "")) -}}
{{- fail "The chart cannot read the existing Secrets, so it would generate different ones on every rendering. With helm template or Argo CD, set auth.existingSecret, and set tls.nodes.source and tls.server.source to cert-manager or existing. To inspect the output only, set allowOfflineSecrets=true." -}}
{{- end -}}
{{- end -}}

{{- if not .Values.auth.existingSecret -}}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (print $name "-auth")).data -}}
{{- if not $data -}}
{{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-1" $name) -}}
{{- fail (printf "The volume data-%s-1 exists, but the Secret %s-auth with its cluster token does not. Restore the Secret or set auth.existingSecret. To create a new cluster instead, delete the old volumes." $name $name) -}}
{{- end -}}
{{- $data = dict "cluster-token" (randAlphaNum 32 | b64enc) "admin.key" (printf "admin:%s" (randAlphaNum 40) | b64enc) -}}
{{- end -}}
{{- include "holdfast.secret" (dict "root" . "suffix" "-auth" "type" "Opaque" "data" $data) -}}
{{- end -}}

{{- if eq $tls.nodes.source "generated" -}}
{{- $hosts := dict -}}
{{- range $id := untilStep 1 (add1 .Values.replicas | int) 1 -}}
{{- $_ := set $hosts (printf "-node-%d" $id) (list (printf "node-%d.holdfast.internal" $id)) -}}
{{- end -}}
{{- include "holdfast.certificates" (dict "root" . "suffix" "-node-ca" "hosts" $hosts "addresses" list) -}}
{{- end -}}

{{- if eq $tls.server.source "generated" -}}
{{- $hosts := dict "-server" (include "holdfast.serverNames" . | fromJsonArray) -}}
{{- include "holdfast.certificates" (dict "root" . "suffix" "-server-ca" "hosts" $hosts "addresses" $tls.server.ipAddresses) -}}
{{- end }}
