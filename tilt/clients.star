# Access from this machine to the examples, which require TLS and a password.

QUORATE = 'cargo run --quiet --bin quorate -- -k'

def console():
    """Its log has the URL, with a secret token."""
    local_resource(
        'console',
        serve_cmd='%s console --port 8090' % QUORATE,
        resource_deps=['quorate-operator'],
    )

def clients(kind, example, ports, has_cli):
    """Adds the resource KIND-clients, whose log shows how to log in. Returns ports to forward."""
    if not ports:
        return []
    name = example['metadata']['name']
    resource = '%s/%s' % (example['kind'].lower(), name)
    if has_cli:
        listed = ','.join([str(port) for port in ports])
        connect = '%s connect %s --port %s' % (QUORATE, resource, listed)
        local_resource(kind + '-clients', serve_cmd=connect, resource_deps=[kind])
        return []
    # Without the proxy, clients speak TLS to the members themselves.
    folder = 'target/tilt/' + kind
    save = ' && '.join([
        'umask 077 && mkdir -p ' + folder,
        'kubectl wait %s --for=condition=Ready --timeout=10m' % resource,
        'secret=$(kubectl get %s -o jsonpath={.status.binding.name})' % resource,
        'for key in host password ca.crt; do kubectl get secret $secret -o go-template="{{with index .data \\"$key\\"}}{{base64decode .}}{{end}}" >%s/$key; done' % folder,
        'ls %s/*' % folder,
    ])
    local_resource(kind + '-clients', cmd=save, resource_deps=[kind])
    return [port_forward(local, remote) for local, remote in ports.items() if remote]
