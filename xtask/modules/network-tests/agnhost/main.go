// agnhost with only the commands that the network tests use.
package main

import (
	"os"

	"github.com/spf13/cobra"
	"k8s.io/kubernetes/test/images/agnhost/connect"
	"k8s.io/kubernetes/test/images/agnhost/netexec"
	"k8s.io/kubernetes/test/images/agnhost/pause"
	servehostname "k8s.io/kubernetes/test/images/agnhost/serve-hostname"
)

func main() {
	// Pods without arguments only wait.
	root := cobra.Command{Use: "agnhost", Run: pause.CmdPause.Run}
	root.AddCommand(connect.CmdConnect, netexec.CmdNetexec, pause.CmdPause, servehostname.CmdServeHostname)
	if root.Execute() != nil {
		os.Exit(1)
	}
}
