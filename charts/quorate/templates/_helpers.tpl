{{- /* The watched namespaces; empty for all. */}}
{{- define "quorate.watched" }}
{{- toJson (.Values.namespaces | default (compact (list .Values.namespace))) }}
{{- end }}

{{- /* The value of --namespaces. */}}
{{- define "quorate.namespaceList" }}
{{- quote (join "," .Values.namespaces) }}
{{- end }}

{{- /* The suffix of cluster-scoped names. It does not change with the entries of `namespaces`. */}}
{{- define "quorate.scope" }}
{{- with .Values.namespace }}-in-{{ . }}{{ end }}
{{- if .Values.namespaces }}-of-{{ .Release.Namespace }}{{ end }}
{{- end }}

{{- /* The value of --applications. */}}
{{- define "quorate.applications" }}
{{- quote (.Values.webApps.enabled | default false) }}
{{- end }}

{{- define "quorate.validate" }}
{{- if and .Values.namespace .Values.namespaces }}
{{- fail "`namespace` and `namespaces` are both set; add the namespace to `namespaces`, and set `namespace` to an empty string" }}
{{- end }}
{{- if and .Values.namespacedInstall (.Values.webApps).enabled }}
{{- fail "`webApps.enabled` needs the admission policies that check an author's rights, which `namespacedInstall` cannot create; turn one of the two off" }}
{{- end }}
{{- with .Values.networkPolicy }}
{{- if and (or .egress .apiServer) (not .restrictEgress) }}
{{- fail "`networkPolicy.egress` and `networkPolicy.apiServer` need `networkPolicy.restrictEgress=true`" }}
{{- end }}
{{- end }}
{{- if and .Values.namespacedInstall (not .Values.namespaces) }}
{{- fail "`namespacedInstall` needs `namespaces`: without that list, the operator needs a ClusterRole" }}
{{- end }}
{{- end }}

{{- /* Fails if another release manages some of the same resources: the two operators would undo each other's changes. */}}
{{- define "quorate.refuseOverlap" }}
{{- $api := "rbac.authorization.k8s.io/v1" }}
{{- $others := list }}
{{- /* A lookup that the user may not make fails the installation. */}}
{{- if not .Values.namespacedInstall }}
{{- $others = append $others (lookup $api "ClusterRoleBinding" "" "quorate-operator") }}
{{- end }}
{{- range include "quorate.watched" . | fromJsonArray | default (list "") }}
{{- range (lookup $api "RoleBinding" . "").items }}
{{- if has .metadata.name (list "quorate-operator" (print "quorate-operator-in-" .metadata.namespace)) }}
{{- $others = append $others . }}
{{- end }}
{{- end }}
{{- end }}
{{- range $others }}
{{- $name := dig "metadata" "annotations" "meta.helm.sh/release-name" "" . }}
{{- $namespace := dig "metadata" "annotations" "meta.helm.sh/release-namespace" "" . }}
{{- if and $name (or (ne $name $.Release.Name) (ne $namespace $.Release.Namespace)) }}
{{- fail (printf "the release %s in namespace %s would manage the same resources; give each release different `namespaces`, upgrading that one first" $name $namespace) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The PodMonitor's namespaceSelector. No two monitors may scrape the same pods. */}}
{{- define "quorate.monitoredNamespaces" }}
{{- $watched := include "quorate.watched" . | fromJsonArray }}
{{- if .Values.podMonitor.namespaces }}
{{- toJson (dict "matchNames" (list .Release.Namespace)) }}
{{- else if $watched }}
{{- toJson (dict "matchNames" (uniq (prepend $watched .Release.Namespace))) }}
{{- else }}
{{- toJson (dict "any" true) }}
{{- end }}
{{- end }}

{{- /* The labels of every PrometheusRule. */}}
{{- define "quorate.ruleLabels" }}
{{- toJson (merge (dict) .Values.ruleLabels (.Values.podMonitor.labels | default dict)) }}
{{- end }}

{{- /* The same for --rule-labels. A resource's rules keep the labels by which the operator finds them. */}}
{{- define "quorate.ruleLabelList" }}
{{- $inherited := omit (.Values.podMonitor.labels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/managed-by" }}
{{- $pairs := list }}
{{- range $key, $value := merge (dict) .Values.ruleLabels $inherited }}
{{- $pairs = append $pairs (print $key "=" $value) }}
{{- end }}
{{- quote (join "," $pairs) }}
{{- end }}

{{- /* The mounted Secrets, each with its volume, its key and the variable that names its file. */}}
{{- define "quorate.secrets" }}
{{- $secrets := list }}
{{- with .Values.prometheusCaSecret }}
{{- $secrets = append $secrets (dict "secret" . "volume" "prometheus-ca" "key" "ca.crt" "variable" "QUORATE_PROMETHEUS_CA_FILE") }}
{{- end }}
{{- with .Values.prometheusTokenSecret }}
{{- $secrets = append $secrets (dict "secret" . "volume" "prometheus-token" "key" "token" "variable" "QUORATE_PROMETHEUS_TOKEN_FILE") }}
{{- end }}
{{- with (.Values.tracing).caSecretName }}
{{- $secrets = append $secrets (dict "secret" . "volume" "tracing-ca" "key" "ca.crt" "variable" "OTEL_EXPORTER_OTLP_CERTIFICATE") }}
{{- end }}
{{- toJson $secrets }}
{{- end }}

{{- define "quorate.volumes" }}
{{- $volumes := list }}
{{- range include "quorate.secrets" . | fromJsonArray }}
{{- $items := list (dict "key" .key "path" .key) }}
{{- $volumes = append $volumes (dict "name" .volume "secret" (dict "secretName" .secret "items" $items)) }}
{{- end }}
{{- toJson $volumes }}
{{- end }}

{{- define "quorate.volumeMounts" }}
{{- $mounts := list }}
{{- range include "quorate.secrets" . | fromJsonArray }}
{{- $mounts = append $mounts (dict "name" .volume "mountPath" (print "/etc/quorate/" .volume) "readOnly" true) }}
{{- end }}
{{- toJson $mounts }}
{{- end }}

{{- /* The variables after the fixed ones: the paths of mounted Secrets, tracing, then the value `env`. */}}
{{- define "quorate.env" }}
{{- $env := list }}
{{- $own := include "quorate.ownEnv" . | fromJsonArray }}
{{- range include "quorate.secrets" . | fromJsonArray }}
{{- $env = append $env (dict "name" .variable "value" (print "/etc/quorate/" .volume "/" .key)) }}
{{- end }}
{{- with (.Values.tracing).endpoint }}
{{- $env = append $env (dict "name" "OTEL_EXPORTER_OTLP_ENDPOINT" "value" .) }}
{{- end }}
{{- with (.Values.tracing).sampling }}
{{- $env = append $env (dict "name" "OTEL_TRACES_SAMPLER" "value" "parentbased_traceidratio") }}
{{- $env = append $env (dict "name" "OTEL_TRACES_SAMPLER_ARG" "value" (replace "%" "e-2" .)) }}
{{- end }}
{{- with (.Values.tracing).headersSecretName }}
{{- $env = append $env (dict "name" "OTEL_EXPORTER_OTLP_HEADERS" "valueFrom" (dict "secretKeyRef" (dict "name" . "key" "headers"))) }}
{{- end }}
{{- range $env }}
{{- $own = append $own .name }}
{{- end }}
{{- range .Values.env }}
{{- if has .name $own }}
{{- fail (print "env: the chart sets " .name " itself; remove it from env and use the matching value in values.yaml, if there is one") }}
{{- end }}
{{- $env = append $env . }}
{{- end }}
{{- toJson $env }}
{{- end }}

{{- /* The kind of the guardrails' Gatekeeper constraint. Each release has its own. */}}
{{- define "quorate.constraintKind" -}}
QuorateGuardrails{{ with include "quorate.scope" . }}{{ sha256sum . | trunc 8 }}{{ end }}
{{- end }}
