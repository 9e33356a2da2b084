# Installs the tool NAME-VERSION into the current folder.
set -eu
sources=$(dirname "$0") version=${1##*-}
case ${1%-*} in
etcd)
  export CGO_ENABLED=0 GOFLAGS='-trimpath -buildvcs=false -gcflags=all=-dwarf=false'
  # The test cluster's module pins only the server.
  module=$PWD/module
  cp -rT "$sources/../../../../xtask/modules/etcd" "$module"
  go -C "$module" get "go.etcd.io/etcd/etcdctl/v3@v$version"
  go -C "$module" build -o "$PWD/etcd" go.etcd.io/etcd/server/v3
  go -C "$module" build -o "$PWD/etcdctl" go.etcd.io/etcd/etcdctl/v3
  ./etcd --version | grep -F "$version"
  ;;
etcd-mixin)
  mixin=$(go mod download -json "go.etcd.io/etcd/v3@v$version" | jq -r .Dir)/contrib/mixin
  # This variant of the dashboard needs no Grafana library.
  render() { jsonnet -J "$mixin" -e "((import 'mixin.libsonnet') + {_config+:: {grafana7x: true}}).$1"; }
  render prometheusAlerts >alerts.json
  render grafanaDashboards >dashboard.json
  ;;
etcdctl | etcdctl-and-coredns)
  apt-get download -qq etcd-client
  dpkg-deb -x etcd-client_*.deb package
  mv package/usr/bin/etcdctl .
  ./etcdctl version | grep -F "etcdctl version: $version."
  ;;&
etcdctl-and-coredns)
  micromamba create -qy -p "$PWD/env" --override-channels -c conda-forge coredns=1.8.4
  ;;
kubernetes-storage-tests)
  cp -rT --no-preserve=mode "$(go mod download -json "k8s.io/apiserver@v$version" | jq -r .Dir)" module
  cp "$sources/test_server.go" module/pkg/storage/etcd3/testserver/
  CGO_ENABLED=0 GOGC=400 go -C module test -c -vet=off -trimpath -gcflags='all=-dwarf=false -N -l' \
    -ldflags='-s -w' -o ../ ./pkg/storage/{etcd3,cacher}
  echo . >etcd3.pattern
  # The cacher's other test files use a fake store, with few exceptions.
  sed -nE 's/^func (Test\w+).*/^\1$/p' module/pkg/storage/cacher/{cacher,lister_watcher}_test.go |
    paste -sd'|' >cacher.pattern
  rm -r module
  ;;
rust-etcd-client)
  cargo info -q "etcd-client@$version" >/dev/null
  crates=("${CARGO_HOME:-$HOME/.cargo}"/registry/cache/*/"etcd-client-$version.crate")
  tar -xf "${crates[0]}" --strip-components 1
  CARGO_PROFILE_DEV_DEBUG=0 cargo test --no-run --target-dir target --test client --test namespace \
    --message-format json | jq -r 'select(.executable) | .executable, .target.name' | xargs -n 2 cp
  rm -r target
  ;;
python-etcd3)
  python3 -m pip download -q --no-deps --no-binary etcd3 "etcd3==$version"
  tar -xf "etcd3-$version.tar.gz" --strip-components 1
  python3 -m pip install -q --target python grpcio==1.86.1 protobuf==3.20.3 tenacity==6.1.0 \
    pytest==9.2.0 pytest-timeout==2.4.0 hypothesis==6.187.2 mock==5.2.0
  # Its property tests share a fixture between examples, which current Hypothesis refuses by default.
  sed -i 's/deadline=None/&, suppress_health_check=["function_scoped_fixture"]/' tests/test_etcd3.py
  ;;
patroni)
  compgen -G '/usr/lib/postgresql/*/bin/initdb' || { echo "please install: apt-get install postgresql" >&2; exit 1; }
  python3 -m pip install -q --target python "patroni[etcd3]==$version" psycopg2-binary==2.9.13
  ;;
esac
