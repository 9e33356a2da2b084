// Argo CD's application controller and repository server, and a command that runs its health checks.
package main

import (
	"encoding/json"
	"os"

	"github.com/argoproj/argo-cd/gitops-engine/v3/pkg/health"
	controller "github.com/argoproj/argo-cd/v3/cmd/argocd-application-controller/commands"
	reposerver "github.com/argoproj/argo-cd/v3/cmd/argocd-repo-server/commands"
	"github.com/argoproj/argo-cd/v3/util/lua"
	"github.com/argoproj/argo-cd/v3/util/settings"
	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/kubernetes/fake"
	"sigs.k8s.io/yaml"
)

func main() {
	root := &cobra.Command{Use: "argocd", SilenceUsage: true}
	root.AddCommand(controller.NewCommand(), reposerver.NewCommand(), &cobra.Command{
		Use:  "health ARGOCD_CM_FILE RESOURCE_JSON",
		Args: cobra.ExactArgs(2),
		RunE: printHealth,
	})
	if root.Execute() != nil {
		os.Exit(1)
	}
}

// printHealth assesses a resource through the same calls as the application controller.
func printHealth(command *cobra.Command, args []string) error {
	text, err := os.ReadFile(args[0])
	if err != nil {
		return err
	}
	var config corev1.ConfigMap
	if err := yaml.UnmarshalStrict(text, &config); err != nil {
		return err
	}
	config.Namespace = "argocd"
	config.Labels = map[string]string{"app.kubernetes.io/part-of": "argocd"}
	manager := settings.NewSettingsManager(command.Context(), fake.NewClientset(&config), config.Namespace)
	overrides, err := manager.GetResourceOverrides()
	if err != nil {
		return err
	}
	var resource unstructured.Unstructured
	if err := resource.UnmarshalJSON([]byte(args[1])); err != nil {
		return err
	}
	status, err := health.GetResourceHealth(&resource, lua.ResourceHealthOverrides(overrides))
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(status)
}
