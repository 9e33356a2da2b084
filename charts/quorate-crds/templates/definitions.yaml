{{- /* The CRDs are templates, because Helm never upgrades a chart's `crds` folder. */}}
{{- /* They are kept, because deleting a CRD deletes its resources and all that those own. */}}
{{- $keep := "\nmetadata:\n  annotations:\n    helm.sh/resource-policy: keep\n" }}
{{- range $path, $_ := .Files.Glob "definitions/*.yaml" }}
---
{{ $.Files.Get $path | replace "\nmetadata:\n" $keep }}
{{- else }}
{{- fail "`definitions` must link to the repository's crds/; clone with symbolic links, or install the packaged chart" }}
{{- end }}
