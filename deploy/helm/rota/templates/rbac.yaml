{{- $name := include "rota.fullname" . -}}
{{- $ns := .Release.Namespace -}}
{{- $account := .Values.serviceAccount -}}
{{- if and (eq (toString $account.create) "false") (not $account.name) -}}
{{- fail "serviceAccount.create is false, so set serviceAccount.name to the name of an existing account" -}}
{{- end -}}
{{- if or $account.create (not $account.name) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "rota.serviceAccount" . }}
  namespace: {{ toYaml $ns }}
  labels:
    {{- include "rota.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- if .Values.rbac.create }}
{{- $leases := list }}
{{- $blocks := include "rota.ownBlocks" . | fromJsonArray }}
{{- range $blocks }}{{ $leases = append $leases (printf "rota-status-%s" .cluster) }}{{ end }}
{{- if eq .Values.mode "kubernetes" }}{{ $leases = append $leases $name }}{{ end }}
{{- if $leases }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ toYaml $ns }}
  labels:
    {{- include "rota.labels" . | nindent 4 }}
rules: # the right to create cannot be limited to names
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: {{ toJson $leases }}, verbs: [get, update]}
  {{- if eq .Values.mode "kubernetes" }}
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-state], verbs: [get, list, watch, update]}
  {{- end }}
{{ include "rota.binding" (list . $name "Role" $ns) }}
{{- end }}
{{- if $blocks }}
{{- $namespaces := list }}
{{- range $blocks }}{{ $namespaces = concat $namespaces (kindIs "slice" .namespaces | ternary .namespaces (list .namespaces)) | uniq }}{{ end }}
{{- range $blocks }}{{ if not .namespaces }}{{ $namespaces = list }}{{ end }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "rota.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
  {{- if not $namespaces }}
  {{- include "rota.serviceRules" . | nindent 2 }}
  {{- end }}
{{ include "rota.binding" (list . $name "ClusterRole" "") }}
{{- range $namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-services
  namespace: {{ toYaml . }}
  labels:
    {{- include "rota.labels" $ | nindent 4 }}
rules:
  {{- include "rota.serviceRules" $ | nindent 2 }}
{{ include "rota.binding" (list $ (printf "%s-services" $name) "Role" .) }}
{{- end }}
---
# Whether kube-proxy uses IPVS. Without this right, the value kubernetes.ip_mode has to say it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-kube-proxy
  namespace: kube-system
  labels:
    {{- include "rota.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [kube-proxy], verbs: [get]}
{{ include "rota.binding" (list . (printf "%s-kube-proxy" $name) "Role" "kube-system") }}
{{- end }}
{{- end }}
