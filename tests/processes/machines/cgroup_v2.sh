# Usage: cgroup_v2.sh BINARIES IMAGE: runs in the virtual machine, which has only cgroup v2.
set -euo pipefail
binaries=$1 image=$2
test "$(stat -f -c %T /sys/fs/cgroup)" = cgroup2fs

step() { echo "== $SECONDS s: $*"; }

# As in a container, the mount's root becomes a cgroup with processes. That is the harder case, and hosted runners have it.
if [ -z "${IS_CONTAINED-}" ]; then
  for controller in $(cat /sys/fs/cgroup/cgroup.controllers); do echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control; done
  mkdir /sys/fs/cgroup/container
  echo $$ >/sys/fs/cgroup/container/cgroup.procs
  IS_CONTAINED=1 exec unshare --cgroup --mount sh -ec \
    'umount /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup; exec bash "$@"' sh "$0" "$@"
fi

# containerd cannot keep its layers on an overlay.
mkdir /scratch
mount -t tmpfs none /scratch
mkdir -p /scratch/quorate/cluster
ln -s "$HOME/.cache/quorate/cluster/built" /scratch/quorate/cluster/built
export XDG_CACHE_HOME=/scratch TMPDIR=/scratch
state=/scratch/quorate/cluster/state
cluster() { "$binaries/quorate-xtask" cluster "$@"; }
show_logs() { tail -n 15 "$state"/logs/*.log "$state"/logs/node1/*.log /scratch/up.log | cut -c 1-400; }
trap '[ $? -eq 0 ] || show_logs' EXIT

step "the test cluster starts"
eval "$(cluster up --node-grace 120 --sync-period 60 2>&1 | tee /dev/console | grep '^export ')"
# The emulated processor is too slow for three nodes.
for node in node2 node3; do
  cluster kill $node
  kubectl delete node $node
done

step "a RaftCluster runs"
ctr -a "$state/node1/run/containerd/containerd.sock" -n k8s.io images import "$image"
kubectl apply --server-side -f crds/ -f examples/operator.yaml >/dev/null
kubectl wait --for condition=Established crd/raftclusters.quorate.dev --timeout 2m
kubectl apply -f - <<END
{ apiVersion: quorate.dev/v1alpha1, kind: RaftCluster, metadata: { name: demo }, spec: { members: 1, resources: { limits: { memory: 300Mi } } } }
END
kubectl wait raftcluster/demo --for condition=Ready --timeout 10m || { kubectl describe pods,raftclusters -A | tail -n 150; exit 1; }
url=http://$(kubectl get pod demo-rcl-0 -o jsonpath='{.status.podIP}'):7070/kv/greeting
curl -fsS -X PUT --data hello "$url"
test "$(curl -fsS "$url")" = hello
member=/sys/fs/cgroup$(cut -d : -f 3 "/proc/$(pgrep -f '^[a-z/]*quorate-raft-cluster')/cgroup")
test "$(cat "$member/memory.max")" = $((300 << 20))
cluster down
test "$(cd /sys/fs/cgroup && echo */)" = quorate-init/

step "the lab's faults take effect"
# The verdict is `unknown`, and the command fails, if a fault had no effect.
modprobe fuse
cat >/scratch/plan.yaml <<END
target: { kind: RaftCluster, spec: { members: 3 } }
workload: register
concurrency: 4
rate: 10
minOperations: 2
duration: 60s
nemeses:
END
for fault in kill pause partition cpu-pressure 'memory-pressure, size: 64Mi' 'disk-slow, delay: 1ms' power-loss; do
  echo "  - { fault: $fault, nodes: follower, interval: 1s, duration: 4s, times: 1, awaitReady: true }"
done >>/scratch/plan.yaml
env --chdir=/scratch --unset=KUBECONFIG "$binaries/quorate" lab run plan.yaml

step "jobs are held to their limits"
# A worker creates cgroups only if it is alone in its own, as in a container. The other one samples its jobs' memory.
mkdir /scratch/bin
cp "$binaries/quorate" /scratch/bin
cat >/scratch/bin/quorate-job-queue <<END
#!/bin/sh
if { env; echo "\$*"; } | grep -q demo-job-alone-0; then
  mkdir -p /sys/fs/cgroup/worker
  echo \$\$ >/sys/fs/cgroup/worker/cgroup.procs
fi
exec $binaries/quorate-job-queue "\$@"
END
chmod +x /scratch/bin/quorate-job-queue
cat >/scratch/queue.yaml <<END
apiVersion: quorate.dev/v1alpha1
kind: JobQueue
metadata: { name: demo }
spec:
  replicas: 1
  workerPools:
    - { name: alone, minReplicas: 1, labels: { cgroup: own }, capacity: { cpu: "1", memory: 1Gi } }
    - { name: shared, minReplicas: 1, labels: { cgroup: shared }, capacity: { cpu: "1", memory: 1Gi } }
  tenants: [{ name: default, weight: 1, queues: [{ name: default, weight: 1 }] }]
END
cd /scratch
unset KUBECONFIG
bin/quorate up -f queue.yaml >up.log 2>&1 </dev/null &
for _ in $(seq 60); do bin/quorate jobs submit -- true 2>/dev/null && break || sleep 3; done
submit() { bin/quorate jobs submit --cpu 500m --memory 32Mi --selector "cgroup=$1" -- bash -c "$2" 2>&1 || true; }
submit own 'cd /sys/fs/cgroup$(cut -d : -f 3 /proc/self/cgroup); echo $(cat cpu.max memory.max)' | tee /dev/console >output
grep -q "50000 100000 $((32 << 20))" output
for cgroup in own shared; do
  submit $cgroup '(head -c 100000000 /dev/zero; while printf x; do sleep 0.1; done) | tail' | tee /dev/console >output
  grep -q 'exceeded its memory limit' output
done
step "done"
