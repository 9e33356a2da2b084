# Rebuilds on every save and deploys to kind. See docs/internals/tilt.md.
#
#   tilt up                          a RaftCluster
#   tilt up -- cache commit-log      these kinds
#   tilt up -- --monitoring cache    also Prometheus and Grafana
#   tilt up -- --argo-rollouts       also Argo Rollouts, with the monitoring that it queries
#   tilt up -- --chaos-mesh          also Chaos Mesh
#   tilt up -- --docker              compile in Docker, as macOS must

load('tilt/clients.star', 'clients', 'console')
load('tilt/integrations.star', 'argo_rollouts', 'chaos_mesh')
load('tilt/monitoring.star', 'monitoring', 'with_prometheus')

# Each kind's ports on localhost, in the order of `quorate connect --port`, with the members' ports.
PORTS = {
    'raft-cluster': {7070: 7070, 2379: 2379},
    'cache': {6379: 6379},
    'rate-limiter': {8081: 8081},
    'commit-log': {9092: None},
    'geo-store': {8082: 8082},
    'job-queue': {8086: None},
    'kv-store': {8083: 7070, 8000: 8000},
    'stream-processor': {8084: 7070},
    'web-app': {},
}
# The ports that need no credentials.
FORWARDS = {
    'raft-cluster': [port_forward(7073, 7073, name='status', link_path='/status')],
    'web-app': [port_forward(8085, 8080, name='http')],
}

config.define_string_list('kinds', args=True, usage=', '.join(PORTS))
config.define_bool('monitoring', usage='also run Prometheus and Grafana')
config.define_bool('argo-rollouts', usage='also install Argo Rollouts; implies --monitoring')
config.define_bool('chaos-mesh', usage='also install Chaos Mesh; needs Helm')
config.define_bool('docker', usage='compile in Docker, not with the cargo of this machine')
options = config.parse()
requested = options.get('kinds') or ['raft-cluster']
for kind in requested:
    if kind not in PORTS:
        fail('unknown kind %s; the kinds are %s' % (kind, ', '.join(PORTS)))
kinds = [kind for kind in PORTS if kind in requested]

IMAGE = 'quorate.local/quorate'
# `match_in_env_vars` makes the image the operator's default for members, which it then upgrades.
if options.get('docker'):
    docker_build(IMAGE, '.', build_args={'PROFILE': 'dev'}, match_in_env_vars=True)
else:
    custom_build(
        IMAGE,
        'cargo xtask image --profile dev --no-load --tag "$EXPECTED_REF" --output /tmp/quorate.tar && kind load image-archive /tmp/quorate.tar --name quorate',
        deps=[
            'Cargo.lock', 'Cargo.toml', 'cli', 'clients', 'console', 'lab', 'libs', 'net',
            'operator', 'tests', 'workloads', 'xtask',
        ],
        # The image is loaded directly into the nodes, never into Docker.
        skips_local_docker=True,
        match_in_env_vars=True,
    )

operator = read_yaml_stream('examples/operator.yaml')
# `tilt down` removes the monitoring without the flag too.
if options.get('monitoring') or options.get('argo-rollouts') or config.tilt_subcommand == 'down':
    monitoring(kinds)
    operator = with_prometheus(operator)
if options.get('argo-rollouts'):
    argo_rollouts()
if options.get('chaos-mesh'):
    chaos_mesh()
k8s_yaml(listdir('crds'))
k8s_yaml(encode_yaml_stream(operator))
k8s_resource(
    'quorate-operator',
    port_forwards=[port_forward(8080, 8080, name='metrics', link_path='/metrics')],
)

# The CLI runs only on Linux, and cargo builds it.
has_cli = not options.get('docker')
if has_cli:
    console()

# All examples are named `demo`, so Tilt's resources are named after their kinds.
resource_names = {}
for kind in kinds:
    path = 'examples/%s.yaml' % kind
    # The resources that an example needs come first.
    example = read_yaml_stream(path)[-1]
    resource_names[(example['kind'], example['metadata']['name'])] = kind
    k8s_kind(example['kind'], api_version=example['apiVersion'], pod_readiness='wait')
    k8s_yaml(path)
    k8s_resource(
        kind,
        extra_pod_selectors={
            'app.kubernetes.io/name': kind,
            'app.kubernetes.io/instance': example['metadata']['name'],
        },
        port_forwards=FORWARDS.get(kind, []) + clients(kind, example, PORTS[kind], has_cli),
        resource_deps=['quorate-operator'],
    )
workload_to_resource_function(lambda id: resource_names.get((id.kind, id.name), id.name))
