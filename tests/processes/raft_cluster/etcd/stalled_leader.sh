# A leader that stalls for longer than a lease's TTL does not revoke the lease when it continues.
. "$SOURCES/common.sh"
up 'etcd: {}' --chaos

pause() { kill -STOP "$(pid_of "$leader")"; }
end_pause() { kill -CONT "$(pid_of "$leader")"; }
stall_disk() {
  cat >"$work/stall.yaml" <<YAML
apiVersion: chaos-mesh.org/v1alpha1
kind: IOChaos
metadata: {name: stall}
spec:
  action: latency
  delay: 20s
  volumePath: /var/lib/quorate
  mode: all
  duration: 20s
  selector:
    labelSelectors:
      app.kubernetes.io/name: raft-cluster
      app.kubernetes.io/instance: demo
      statefulset.kubernetes.io/pod-name: $leader
YAML
  quorate chaos run "$work/stall.yaml" >"$work/chaos.log" &
  chaos=$!
}
end_stall_disk() { wait $chaos; }

for fault in pause stall_disk; do
  use_cluster
  leader=$(status .leader)
  own=http://$(quorate get pod "$leader" -o json | jq -r .status.podIP):2379
  ETCDCTL_ENDPOINTS=$(status ".endpoints.etcd - [\"$own\"] | join(\",\")")
  for key in abandoned kept; do
    lease=$(etcdctl lease grant 12 | cut -d' ' -f2)
    etcdctl put $key x --lease "$lease" >/dev/null
  done
  etcdctl lease keep-alive "$lease" >/dev/null &
  $fault
  eventually 'etcdctl put load x && etcdctl get abandoned -w json | jq -e ".kvs == null"'
  [ "$(status .leader)" != "$leader" ] || fail "$fault: $leader still leads"
  end_$fault
  eventually 'ETCDCTL_ENDPOINTS=$own etcdctl put load x'
  wait_ready
  equal "$(etcdctl get kept --print-value-only)" x
  echo "$fault: only the abandoned lease expired"
done
