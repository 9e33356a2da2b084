{{- /* The rights that a WebApp's author needs beyond Kubernetes' `edit`: docs/operate/policies.md. */}}
{{- if (.Values.webApps).authorRole }}
{{- if not .Values.webApps.enabled }}
{{- fail "`webApps.authorRole` needs `webApps.enabled=true`" }}
{{- end }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-web-app-author{{ include "quorate.scope" . }}
  labels:
    app.kubernetes.io/name: quorate-operator
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
- { apiGroups: [monitoring.coreos.com], resources: [servicemonitors, prometheusrules], verbs: [create] }
- { apiGroups: [argoproj.io], resources: [rollouts, analysistemplates], verbs: [create] }
- { apiGroups: [gateway.networking.k8s.io], resources: [httproutes], verbs: [create] }
{{- end }}
