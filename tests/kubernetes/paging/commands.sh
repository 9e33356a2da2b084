# The functions for the scripts in scenarios.yaml. The test sets NAMESPACE, RESOURCE and SELECTOR.

kubectl() { command kubectl --namespace "$NAMESPACE" "$@"; }

# Only the nodes have kube-proxy's rules.
on_node() { nsenter --net=/run/netns/quorate-node1 "$@"; }

# Traffic

# Sets SERVICE to the cluster IP of the resource's client Service, and reads its binding.
read_binding() {
    SERVICE=$(kubectl get services --selector "$SELECTOR" --output \
        'go-template={{range .items}}{{if ne .spec.clusterIP "None"}}{{.spec.clusterIP}} {{end}}{{end}}')
    SERVICE=${SERVICE%% *}
    secret=$(kubectl get "$RESOURCE" --output 'jsonpath={.status.binding.name}')
    [ -n "$secret" ] || return 0
    PASSWORD=$(binding password)
    SERVICE_PORT=$(binding port)
    HTTP_PORT=$(binding http-uri | sed 's|.*:||; s|/.*||')
}

binding() { kubectl get secret "$secret" --output "jsonpath={.data.$1}" | base64 -d; }

# Sends ten requests in five seconds. The arguments are a path and curl's options. The certificate
# does not have the cluster IP.
https() {
    url="https://$SERVICE:${HTTP_PORT:-$SERVICE_PORT}$1#[1-10]"
    shift
    requests --insecure --oauth2-bearer "$PASSWORD" "$@" "$url"
}

requests() {
    on_node curl -sS --noproxy '*' --max-time 10 --rate 2/s --write-out ' %{http_code}\n' "$@"
}

# The same for a WebApp.
work() { requests "http://$SERVICE:8080/cgi-bin/work?[1-10]"; }

redis() {
    REDISCLI_AUTH=$PASSWORD on_node timeout 15 \
        redis-cli --tls --insecure -h "$SERVICE" -p "$SERVICE_PORT" -r 10 -i 0.5 "$@"
}

# Produces one of the StreamProcessor example's orders.
order() {
    printf '{"customer": "ann", "amount": 1, "ordered_at": "%s"}\n' "$(date -u '+%F %T')" |
        timeout 20 quorate -k -n "$NAMESPACE" kafka produce orders
    sleep 5
}

# Setup

# The brokers of the StreamProcessor example.
create_brokers() {
    kubectl apply --filename - <<END
apiVersion: quorate.dev/v1alpha1
kind: CommitLog
metadata: {name: events}
spec:
  brokers: 1
  resources: {requests: {cpu: 10m, memory: 128Mi}}
  slo: {withinMs: 1000, latency: 95%}
END
    kubectl wait commitlog/events --for=condition=Ready --timeout=300s
}

add_server() { kubectl create configmap server --from-file=SERVER=server.sh; }

# Faults and repairs

# Deletes these pods, or else all of the resource's, while a quota admits no new ones.
lose_pods() {
    kubectl create quota no-pods --hard=pods=0
    kubectl wait quota/no-pods '--for=jsonpath={.status.hard.pods}=0' --timeout=120s
    [ $# -gt 0 ] || set -- --selector "$SELECTOR"
    kubectl delete pods --wait=false "$@"
}

admit_pods() {
    kubectl delete quota no-pods
    # Their controller would otherwise retry only after a backoff of minutes.
    kubectl annotate statefulsets --selector "$SELECTOR" test.quorate.dev/retry=now
}

# Runs a command in the first $1 pods.
in_pods() {
    count=$1
    shift
    for pod in $(kubectl get pods --selector "$SELECTOR" --output name | head -n "$count"); do
        kubectl exec "$pod" -- "$@"
    done
}

release() { kubectl patch "$RESOURCE" --type=merge --patch "{\"spec\": $1}"; }
