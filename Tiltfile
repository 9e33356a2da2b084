# `tilt up`: what you save runs on kind as soon as it is compiled. docs/quickstart-kind.md goes through it.

custom_build(
    'quorate.local/quorate',
    'cargo xtask image --profile fast --no-load --tag "$EXPECTED_REF" --output /tmp/quorate.tar && kind load image-archive /tmp/quorate.tar --name quorate',
    deps=['Cargo.lock', 'Cargo.toml', 'cli', 'lab', 'operator', 'workloads', 'xtask'],
    # The image is in the nodes already, and never in Docker.
    skips_local_docker=True,
    # The operator is told of it for its members too: it upgrades them, one after another.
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
