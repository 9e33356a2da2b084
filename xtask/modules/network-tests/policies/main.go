// Runs cyclonus' NetworkPolicy cases in its batch mode, which needs 9 exec calls for each step instead of 324.
// Its own command has no flag for that mode, and exits with 0 after failed cases.
package main

import (
	"fmt"
	"log"
	"os"

	"github.com/mattfenwick/cyclonus/pkg/connectivity"
	"github.com/mattfenwick/cyclonus/pkg/connectivity/probe"
	"github.com/mattfenwick/cyclonus/pkg/generator"
	"github.com/mattfenwick/cyclonus/pkg/kube"
	"github.com/mattfenwick/cyclonus/pkg/worker"
	"github.com/sirupsen/logrus"
	core "k8s.io/api/core/v1"
)

const (
	probesPerPod      = 36
	podTimeoutSeconds = 300
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// The arguments are the tags of the cases to skip. In a pod, cyclonus calls this program as `/worker --jobs JSON`.
func main() {
	if len(os.Args) == 3 && os.Args[1] == "--jobs" {
		fmt.Println(must(worker.RunWorker(os.Args[2], probesPerPod)))
		return
	}
	logrus.SetLevel(logrus.WarnLevel)
	cluster := must(kube.NewKubernetesForContext(""))
	namespaces := []string{"x", "y", "z"}
	// SCTP sockets are an optional kernel feature.
	protocols := []core.Protocol{core.ProtocolTCP, core.ProtocolUDP}
	pods := must(probe.NewDefaultResources(cluster, namespaces, []string{"a", "b", "c"}, []int{80, 81}, protocols, nil, podTimeoutSeconds, true, ""))
	runner := connectivity.NewInterpreter(cluster, pods, &connectivity.InterpreterConfig{
		BatchJobs:                  true,
		IgnoreLoopback:             true, // Kubernetes leaves a pod's traffic to itself undefined.
		KubeProbeRetries:           1,
		PerturbationWaitSeconds:    1,
		ResetClusterBeforeTestCase: true,
	})
	cases := generator.NewTestCaseGenerator(true, must(pods.GetPod("z", "c")).IP, namespaces, nil, os.Args[1:]).GenerateTestCases()
	failed := 0
	for index, each := range cases {
		result := runner.ExecuteTestCase(each)
		passed := must(result, result.Err).Passed(true)
		fmt.Printf("%d/%d passed=%t %s %v\n", index+1, len(cases), passed, each.Description, each.Tags.Keys())
		if !passed {
			failed++
			(&connectivity.Printer{IgnoreLoopback: true}).PrintTestCaseResult(result)
		}
	}
	fmt.Printf("cyclonus: %d passed, %d failed\n", len(cases)-failed, failed)
	if failed > 0 || len(cases) == 0 {
		os.Exit(1)
	}
}
