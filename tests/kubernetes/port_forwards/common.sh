# Precedes each scenario. The resource is named `fwd`, and the working directory is temporary.
set -Eeuo pipefail
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT

# Not functions, so that a background command is one process that the trap can kill.
k="kubectl -n $NAMESPACE"
q="timeout 600 quorate -k -n $NAMESPACE"
as_user="$q --kubeconfig user.yaml"
# The fields of a resource whose clients have neither TLS nor a password.
insecure='auth: { anonymous: true }, tls: { clients: Plaintext }'

eventually() {
  local deadline=$((SECONDS + 180))
  until "$@"; do
    ((SECONDS < deadline)) || { echo "timed out: $*" >&2; return 1; }
    sleep 0.5
  done
}

# fails_with PATTERN COMMAND...
fails_with() {
  ! "${@:2}" 2>error && cat error && grep -q -- "$1" error
}

# create KIND FIELDS
create() {
  $k apply -f - <<EOF
apiVersion: quorate.dev/v1alpha1
kind: $1
metadata: { name: fwd }
spec: { resources: { requests: { cpu: 10m, memory: 128Mi } }, $2 }
EOF
  $q wait "$1/fwd" --for condition=Ready --timeout 300s
}

kill_pod() {
  $k delete pod "$1" --grace-period 1
}

is_ready() {
  $k wait "pod/$1" --for condition=Ready >/dev/null
}

# Writes user.yaml, the kubeconfig of a new service account without permissions.
create_user() {
  user=$1
  $k create serviceaccount "$user"
  $k config view --raw --flatten --minify >user.yaml
  kubectl --kubeconfig user.yaml config set-credentials "$user" --token "$($k create token "$user")"
  kubectl --kubeconfig user.yaml config set-context --current --user "$user"
}

# grant VERBS RESOURCE [FLAG]
grant() {
  local role=$user-${2//[\/,]/-}
  $k create role "$role" --verb "$1" --resource "${@:2}"
  $k create rolebinding "$role" --role "$role" --serviceaccount "$NAMESPACE:$user"
}
