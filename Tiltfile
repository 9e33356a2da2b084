# `tilt up` rebuilds on every save and deploys to kind. See docs/start/quickstart-kind.md.

custom_build(
    'quorate.local/quorate',
    'cargo xtask image --profile fast --no-load --tag "$EXPECTED_REF" --output /tmp/quorate.tar && kind load image-archive /tmp/quorate.tar --name quorate',
    deps=['Cargo.lock', 'Cargo.toml', 'cli', 'lab', 'libs', 'operator', 'workloads', 'xtask'],
    # The image is loaded directly into the nodes, never into Docker.
    skips_local_docker=True,
    # The image is also the operator's default for members, so it upgrades them one at a time.
    match_in_env_vars=True,
)

k8s_yaml(listdir('crds') + ['examples/operator.yaml', 'examples/raft-cluster.yaml'])
k8s_kind('RaftCluster')

k8s_resource(
    'quorate-operator',
    port_forwards=[port_forward(8080, name='metrics', link_path='/metrics')],
)
k8s_resource(
    'demo',
    extra_pod_selectors={'app.kubernetes.io/name': 'raft-cluster', 'app.kubernetes.io/instance': 'demo'},
    port_forwards=[
        port_forward(7070, name='keys', link_path='/kv'),
        port_forward(7073, name='status', link_path='/status'),
    ],
    resource_deps=['quorate-operator'],
)
