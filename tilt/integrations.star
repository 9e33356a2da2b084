# Argo Rollouts and Chaos Mesh, from their releases. An apply command prints the objects that Tilt
# then watches. Nothing is downloaded until it runs.

ARGO_ROLLOUTS = 'https://github.com/argoproj/argo-rollouts/releases/download/v1.11.0/install.yaml'
CHAOS_MESH = 'chaos-mesh --repo https://charts.chaos-mesh.org --version 2.8.4'
CHAOS_MESH_VALUES = 'tilt/chaos-mesh/values.yaml'

def argo_rollouts():
    """The manifest's bindings name the namespace argo-rollouts."""
    k8s_custom_deploy(
        'argo-rollouts',
        apply_cmd=' && '.join([
            'kubectl create namespace argo-rollouts --dry-run=client -o yaml | kubectl apply -f - >&2',
            'kubectl apply --server-side -n argo-rollouts -f %s -o yaml' % ARGO_ROLLOUTS,
        ]),
        delete_cmd='kubectl delete --ignore-not-found -n argo-rollouts -f %s' % ARGO_ROLLOUTS,
        deps=[],
    )

def chaos_mesh():
    """Helm leaves its CRDs behind when it is uninstalled."""
    k8s_custom_deploy(
        'chaos-mesh',
        apply_cmd=' && '.join([
            'helm upgrade --install chaos-mesh %s -n chaos-mesh --create-namespace -f %s >&2' % (CHAOS_MESH, CHAOS_MESH_VALUES),
            'kubectl get deployments,daemonsets -n chaos-mesh -o yaml',
        ]),
        delete_cmd='helm uninstall chaos-mesh -n chaos-mesh --ignore-not-found',
        deps=[CHAOS_MESH_VALUES],
    )
