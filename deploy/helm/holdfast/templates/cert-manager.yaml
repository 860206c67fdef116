{{- /* The resources with which cert-manager issues the certificates. The nodes always have a CA of their own, because
       they accept every certificate from that CA that has a node's name. */ -}}
{{- $name := include "holdfast.name" . -}}
{{- $tls := .Values.tls -}}
{{- $authorities := list -}}
{{- $certificates := dict -}}

{{- if eq $tls.nodes.source "cert-manager" -}}
{{- $authorities = append $authorities "-node-ca" -}}
{{- range $id := untilStep 1 (add1 .Values.replicas | int) 1 -}}
{{- $_ := set $certificates (printf "-node-%d" $id) (dict
      "dnsNames" (list (printf "node-%d.holdfast.internal" $id))
      "usages" (list "digital signature" "server auth" "client auth")
      "issuerRef" (dict "kind" "Issuer" "name" (print $name "-node-ca"))) -}}
{{- end -}}
{{- end -}}

{{- if eq $tls.server.source "cert-manager" -}}
{{- if not $tls.server.issuerRef -}}
{{- $authorities = append $authorities "-server-ca" -}}
{{- end -}}
{{- $_ := set $certificates "-server" (dict
      "dnsNames" (include "holdfast.serverNames" . | fromJsonArray)
      "ipAddresses" $tls.server.ipAddresses
      "usages" (list "digital signature" "server auth")
      "issuerRef" ($tls.server.issuerRef | default (dict "kind" "Issuer" "name" (print $name "-server-ca")))) -}}
{{- end -}}

{{- if $authorities }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "holdfast.metadata" (list . "-self-signed") | nindent 2 }}
spec:
  selfSigned: {}
{{- end }}
{{- range $suffix := $authorities }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "holdfast.metadata" (list $ $suffix) | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $name }}{{ $suffix }}
  secretName: {{ $name }}{{ $suffix }}
  duration: 175320h0m0s
  # A renewed CA certificate must have the same key, so that the certificates that the CA has signed remain valid.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {kind: Issuer, name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "holdfast.metadata" (list $ $suffix) | nindent 2 }}
spec:
  ca: {secretName: {{ $name }}{{ $suffix }}}
{{- end }}
{{- range $suffix, $fields := $certificates }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "holdfast.metadata" (list $ $suffix) | nindent 2 }}
spec:
  secretName: {{ $name }}{{ $suffix }}
  duration: {{ mul $tls.days 24 }}h0m0s
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  {{- range $key, $value := $fields }}
  {{- if $value }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
{{- end }}
