#!/usr/bin/env bash
# Usage: services.sh SUITE: runs Kubernetes' Service conformance tests, and its tests of the proxy's other features.
set -euo pipefail

# The images are already on the nodes, under these names.
printf '%s: quorate.local\n' promoterE2eRegistry gcRegistry >registries.yaml
export KUBE_TEST_REPO_LIST=$PWD/registries.yaml

# A list of what to run, because other tests send to addresses outside the cluster or need kube-proxy's metrics.
focus=(
  'Services .*\[Conformance\]'
  'Services .*(hairpin|preserve source pod IP|rejected when no endpoints|internalTrafficPolicy=Local Pod to Pod)'
  'Services should (fallback to|support externalTrafficPolicy=Local|support named targetPorts)'
  'Conntrack .*UDP traffic when server pod cycles'
)
exec "$1" --kubeconfig "$KUBECONFIG" --num-nodes 3 --ginkgo.no-color --ginkgo.fail-on-empty --ginkgo.silence-skips --ginkgo.v \
  "${focus[@]/#/--ginkgo.focus=}" "${@:2}"
