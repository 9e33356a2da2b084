# Prometheus and Grafana for `tilt up -- --monitoring`, with Quorate's rules and dashboards.

def monitoring(kinds):
    """Deploys both. Only these kinds' rules are loaded, because an absent resource pages."""
    rules = ['slo/%s.yaml' % name for name in ['operator'] + kinds]
    _deploy('prometheus', 9090, {'config': ['tilt/prometheus/prometheus.yml'], 'rules': rules})
    _deploy('grafana', 3000, {
        'datasources': ['tilt/grafana/datasources.yaml'],
        'providers': ['tilt/grafana/providers.yaml'],
        'dashboards': listdir('charts/quorate/dashboards'),
    })

def with_prometheus(objects):
    """Lets the operator read error budgets. A restart of Prometheus holds no upgrade."""
    values = {
        'QUORATE_PROMETHEUS': 'http://prometheus.quorate-system:9090',
        'QUORATE_PROMETHEUS_FAILURE_POLICY': 'Ignore',
    }
    for variable in _pod_template(objects)['spec']['containers'][0]['env']:
        if variable['name'] in values:
            variable['value'] = values[variable['name']]
    return objects

def _deploy(name, port, volumes):
    """Applies tilt/NAME/manifests.yaml, and adds volumes that hold the given files."""
    objects = read_yaml_stream('tilt/%s/manifests.yaml' % name)
    template = _pod_template(objects)
    for volume, paths in volumes.items():
        # One per file: together the dashboards exceed the size limit of a client-side apply.
        config_maps = [_config_map(name, path) for path in paths]
        sources = [{'configMap': {'name': it['metadata']['name']}} for it in config_maps]
        template['spec']['volumes'].append({'name': volume, 'projected': {'sources': sources}})
        objects += config_maps
    # Restarts the pod when a file changes.
    template['metadata']['annotations'] = {'checksum/files': str(hash(str(objects)))}
    k8s_yaml(encode_yaml_stream(objects))
    k8s_resource(name, port_forwards=[port_forward(port, port, name=name)])

def _config_map(prefix, path):
    file = os.path.basename(path)
    return {
        'apiVersion': 'v1',
        'kind': 'ConfigMap',
        'metadata': {'name': '%s-%s' % (prefix, file), 'namespace': 'quorate-system'},
        'data': {file: str(read_file(path))},
    }

def _pod_template(objects):
    return [it for it in objects if it['kind'] == 'Deployment'][0]['spec']['template']
