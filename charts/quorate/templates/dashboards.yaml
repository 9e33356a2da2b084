{{- /* A ConfigMap for each file in dashboards/, as Grafana's sidecar finds it. */}}
{{- if .Values.dashboards }}
{{- range $path, $content := .Files.Glob "dashboards/*.json" }}
{{- $json := toString $content }}
{{- with $.Values.runbookUrl }}
{{- $json = regexReplaceAll "`docs/runbooks/(\\w+)\\.md`" $json (print "[${1}](" (trimSuffix "/" .) "/${1}.md)") }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: quorate-{{ base $path | trimSuffix ".json" }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    grafana_dashboard: "1"
data:
  {{ base $path }}: {{ toJson $json }}
{{- end }}
{{- end }}
