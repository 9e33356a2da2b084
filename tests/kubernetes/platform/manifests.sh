# Writes the production manifests as JSON files, with other placeholders and smaller sizes.
image=quorate.local/clients:dev
s3='{"bucket": "backups", "endpoint": "http://s3.storage.svc:9000", "secretName": "s3-credentials", "prefix": "PREFIX"}'
small='{"cpu": "10m", "memory": "256Mi"}'

# change FILE PATH=JSON...: replaces fields of the spec.
change() {
  local it operations=()
  for it in "${@:2}"; do
    operations+=("{\"op\": \"replace\", \"path\": \"/spec/${it%%=*}\", \"value\": ${it#*=}}")
  done
  kubectl patch --local -f "$root/examples/production/$1.yaml" --type json -o json \
    -p "[$(IFS=,; echo "${operations[*]}")]" >"manifests/$1.json"
}
store() {
  change "$1" image='"quorate.local/quorate:dev"' storage='{"storageClassName": "quorate", "size": "1Gi"}' "${@:2}"
}
backed_up() {
  store "$1" backup/s3="${s3/PREFIX/$1}" "${@:2}"
}

mkdir manifests
backed_up raft-cluster resources/requests="$small"
backed_up cache resources/requests/cpu='"10m"' memory='"32Mi"'
backed_up commit-log resources/requests="$small" declaredTopics/{0,1}/partitions=1
backed_up geo-store resources/requests="$small" regions/{0,1}/members=1
backed_up job-queue resources/requests="$small" files/s3="${s3/PREFIX/files}" workerPools/{0,1}/resources/requests="$small"
backed_up kv-store resources/requests="$small" replicas=3
backed_up stream-processor resources/requests="$small"
store rate-limiter resources/requests/cpu='"10m"'
change web-app image="\"$image\"" command='["busybox", "httpd", "-f", "-p", "8080", "-h", "/etc"]' \
  readinessProbe/httpGet/path='"/hostname"' resources/requests="$small" replicas=1 autoscaling/minReplicas=1 \
  security/clients='[{"podSelector": {"matchLabels": {"app": "shop"}}}]'
if [ "$ARGO_ROLLOUTS" = false ]; then
  kubectl patch --local -f manifests/web-app.json --type merge -p '{"spec": {"rollout": null}}' -o json >web-app.json
  mv web-app.json manifests
fi
