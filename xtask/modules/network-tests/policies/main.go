// Runs cyclonus' NetworkPolicy cases in its batch mode, which needs 9 exec calls for each step instead of 324.
// Its own command has no flag for that mode, and exits with 0 after failed cases.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/mattfenwick/cyclonus/pkg/connectivity"
	"github.com/mattfenwick/cyclonus/pkg/connectivity/probe"
	"github.com/mattfenwick/cyclonus/pkg/generator"
	"github.com/mattfenwick/cyclonus/pkg/kube"
	"github.com/mattfenwick/cyclonus/pkg/worker"
	"github.com/sirupsen/logrus"
	core "k8s.io/api/core/v1"
)

const (
	probeTimeout      = 2 * time.Second
	podTimeoutSeconds = 300
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// cyclonus' own worker starts a process for each probe. On two cores, allowed connections then time out.
func probeAll(jobs string) []worker.Result {
	var batch worker.Batch
	if err := json.Unmarshal([]byte(jobs), &batch); err != nil {
		log.Fatal(err)
	}
	results := make([]worker.Result, len(batch.Requests))
	var probes sync.WaitGroup
	for index, request := range batch.Requests {
		probes.Go(func() {
			results[index].Request = request
			if err := connect(*request); err != nil {
				results[index].Error = err.Error()
			}
		})
	}
	probes.Wait()
	return results
}

// The server sends its host name: at once on TCP, and in response to a datagram on UDP.
func connect(request worker.Request) error {
	if net.ParseIP(request.Host) == nil {
		request.Host += "." // skips the search domains
	}
	socket, err := net.DialTimeout(strings.ToLower(string(request.Protocol))+"4", request.Address(), probeTimeout)
	if err != nil {
		return err
	}
	defer socket.Close()
	if err := socket.SetDeadline(time.Now().Add(probeTimeout)); err != nil {
		return err
	}
	if request.Protocol == core.ProtocolUDP {
		if _, err := socket.Write([]byte("?")); err != nil {
			return err
		}
	}
	_, err = socket.Read(make([]byte, 1))
	return err
}

// The arguments are the tags of the cases to skip. In a pod, cyclonus calls this program as `/worker --jobs JSON`.
func main() {
	if len(os.Args) == 3 && os.Args[1] == "--jobs" {
		fmt.Printf("%s\n", must(json.Marshal(probeAll(os.Args[2]))))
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
