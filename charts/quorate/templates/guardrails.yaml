{{- /* Renders the rules of ../guardrails.yaml. One validation lists all violations of a resource. */}}
{{- include "quorate.defaults" . }}
{{- $settings := .Values.guardrails }}
{{- if $settings.enabled }}
{{- if .Values.namespacedInstall }}
{{- fail "`guardrails` are cluster-scoped, so `namespacedInstall` cannot create them; turn one of the two off" }}
{{- end }}
{{- $name := print "quorate-guardrails" (include "quorate.scope" .) }}
{{- $action := $settings.action | default "Deny" }}
{{- $skipped := $settings.skip | default list }}

{{- $selector := deepCopy ($settings.namespaceSelector | default (dict "matchLabels" (dict "quorate.dev/environment" "production"))) }}
{{- with include "quorate.watched" . | fromJsonArray }}
{{- $watched := dict "key" "kubernetes.io/metadata.name" "operator" "In" "values" . }}
{{- $_ := set $selector "matchExpressions" (append ($selector.matchExpressions | default list) $watched) }}
{{- end }}

{{- $checks := list }}
{{- range $key, $rule := .Files.Get "guardrails.yaml" | fromYaml }}
{{- if not (has $key $skipped) }}
{{- $checks = append $checks (printf "object.kind in %s || (%s) ? '' : '%s (%s)'" (toJson $rule.exempt) $rule.expression $rule.message $key) }}
{{- end }}
{{- end }}
{{- $variable := dict "name" "violations" "expression" (printf "[%s].filter(it, it != '')" (join ", " $checks)) }}
{{- /* A resource that is older than the rules can still be annotated and deleted. */}}
{{- $expression := "oldObject != null && object.spec == oldObject.spec || size(variables.violations) == 0" }}
{{- $validation := dict "expression" $expression "messageExpression" "'in a production namespace, ' + variables.violations.join('; ')" }}
{{- $source := dict "failurePolicy" "Fail" "variables" (list $variable) "validations" (list $validation) }}

{{- if eq ($settings.engine | default "") "Gatekeeper" }}
{{- $kind := include "quorate.constraintKind" . }}
---
apiVersion: templates.gatekeeper.sh/v1
kind: ConstraintTemplate
metadata:
  name: {{ lower $kind }}
spec:
  crd:
    spec:
      names:
        kind: {{ $kind }}
  targets:
    - target: admission.k8s.gatekeeper.sh
      code:
        - engine: K8sNativeValidation
          source: {{- toYaml $source | nindent 12 }}
{{- /* Gatekeeper creates this kind from the template, so the first installation cannot use it. */}}
{{- if .Capabilities.APIVersions.Has (print "constraints.gatekeeper.sh/v1beta1/" $kind) }}
---
apiVersion: constraints.gatekeeper.sh/v1beta1
kind: {{ $kind }}
metadata:
  name: {{ $name }}
spec:
  enforcementAction: {{ lower $action }}
  match:
    kinds: [{ apiGroups: [quorate.dev], kinds: ["*"] }]
    namespaceSelector: {{ toJson $selector }}
{{- end }}
{{- else }}

{{- $policies := list (dict "name" $name "resource" "*" "source" $source) }}
{{- if not (has "members" $skipped) }}
{{- /* A Scale object has only the count. */}}
{{- $expression := "request.resource.resource == 'webapps' || object.spec.?replicas.orValue(0) >= 3 || object.spec.?replicas.orValue(0) >= oldObject.spec.?replicas.orValue(0)" }}
{{- $validation := dict "expression" $expression "message" "in a production namespace, scale to three or more, or edit the spec (members)" }}
{{- $source := dict "failurePolicy" "Fail" "validations" (list $validation) }}
{{- $policies = append $policies (dict "name" (print "quorate-guardrails-scale" (include "quorate.scope" .)) "resource" "*/scale" "source" $source) }}
{{- end }}
{{- range $policies }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ .name }}
spec:
  matchConstraints:
    resourceRules:
      - { apiGroups: [quorate.dev], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [{{ quote .resource }}] }
  {{- toYaml .source | nindent 2 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ .name }}
spec:
  policyName: {{ .name }}
  validationActions: [{{ $action }}]
  matchResources:
    namespaceSelector: {{ toJson $selector }}
{{- end }}
{{- end }}
{{- end }}
