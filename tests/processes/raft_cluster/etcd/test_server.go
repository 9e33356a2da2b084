// Package testserver replaces the fixture with which the storage tests of k8s.io/apiserver start an
// embedded etcd. It runs server.sh instead. The tests themselves are unmodified.
package testserver

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	recorders "k8s.io/apiserver/pkg/storage/testing"
)

// NewTestConfig returns empty settings. The tests set only WatchProgressNotifyInterval.
func NewTestConfig(testing.TB) *embed.Config {
	return &embed.Config{}
}

// RunEtcd starts an empty server for the duration of the test.
func RunEtcd(t testing.TB, config *embed.Config) *kubernetes.Client {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	server := exec.Command("bash", os.Getenv("SOURCES")+"/server.sh", "sh", "-c", `echo "$ENDPOINT"; cat`)
	if config != nil {
		interval := config.WatchProgressNotifyInterval.Milliseconds()
		server.Env = append(os.Environ(), fmt.Sprint("PROGRESS_INTERVAL_MS=", interval))
	}
	server.Stderr = os.Stderr
	input, err := server.StdinPipe()
	must(err)
	output, err := server.StdoutPipe()
	must(err)
	must(server.Start())
	t.Cleanup(func() {
		input.Close()
		must(server.Wait())
	})
	endpoint, err := bufio.NewReader(output).ReadString('\n')
	must(err)
	client, err := kubernetes.New(clientv3.Config{Endpoints: strings.Fields(endpoint), Logger: zap.NewNop()})
	must(err)
	t.Cleanup(func() { client.Close() })
	// Some tests count the client's requests.
	client.KV, client.Kubernetes = recorders.NewKVRecorder(client.KV), recorders.NewKubernetesRecorder(client.Kubernetes)
	return client
}
