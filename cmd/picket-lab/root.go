package main

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/integration/netlab"
)

// exitUsage is the exit code for an invalid command line.
const exitUsage = exitCode(2)

// globalFlags holds the flags that all commands share.
type globalFlags struct {
	dir     string
	verbose bool
}

// echoWriter returns the writer to which the lab prints its ip and nft commands, or nil without --verbose.
func (f *globalFlags) echoWriter() io.Writer {
	if f.verbose {
		return os.Stderr
	}
	return nil
}

func (f *globalFlags) openLab() (*netlab.Lab, error) { return netlab.Open(f.dir, f.echoWriter()) }

func newRootCmd() *cobra.Command {
	f := &globalFlags{}
	root := &cobra.Command{
		Use:   "picket-lab",
		Short: "Run a simulated picket cluster on one machine and inject failures",
		Long: `picket-lab runs a simulated picket cluster on one machine and lets you inject failures.

Each node runs in its own Linux namespaces and has three interfaces: eth0 on the public network
(192.168.60.0/24), eth1 on the heartbeat network (10.10.10.0/24) and mgmt0 on the management
network (10.20.30.0/24). The simulated BMCs listen on the management network, starting at
10.20.30.101. The client's address is 192.168.60.250. picket-lab changes nothing outside its own
namespaces and directory.`,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.Args = func(c *cobra.Command, a []string) error {
		if err := cobra.NoArgs(c, a); err != nil {
			return usageError(c, err)
		}
		return nil
	}
	root.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	root.PersistentFlags().StringVar(&f.dir, "dir", netlab.DefaultDir(), "lab directory")
	root.PersistentFlags().BoolVarP(&f.verbose, "verbose", "v", false, "print every ip and nft command and the namespace that it runs in")
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error { return usageError(c, err) })
	for _, c := range []*cobra.Command{
		upCmd(f), downCmd(f), statusCmd(f), cutCmd(f), healCmd(f), powerCmd(f),
		newNodeActionCmd(f, "plug", "Reconnect a node's power cable, which starts the node and its BMC", (*netlab.Lab).PlugPower),
		newNodeActionCmd(f, "unplug", "Disconnect a node's power cable, which stops the node and its BMC", (*netlab.Lab).UnplugPower),
		newNodeActionCmd(f, "kill", "Kill a node's daemon (SIGKILL)", (*netlab.Lab).Kill),
		newNodeActionCmd(f, "pause", "Pause a node's daemon (SIGSTOP)", (*netlab.Lab).PauseDaemon),
		newNodeActionCmd(f, "resume", "Resume a paused daemon (SIGCONT)", (*netlab.Lab).ResumeDaemon),
		newNodeActionCmd(f, "start", "Start a node's daemon, now and at every boot", (*netlab.Lab).StartDaemon),
		newNodeActionCmd(f, "stop", "Stop a node's daemon gracefully (SIGTERM)", (*netlab.Lab).StopDaemon),
		demoCmd(f), bmcCmd(f), execCmd(f), psCmd(f), watchCmd(f), checkCmd(f), outageCmd(f),
	} {
		if args := c.Args; args != nil {
			c.Args = func(cmd *cobra.Command, a []string) error {
				if err := args(cmd, a); err != nil {
					return usageError(cmd, err)
				}
				return nil
			}
		}
		root.AddCommand(c)
	}
	return root
}

// usageError prints err and the command's usage line to stderr, and returns exitUsage.
func usageError(c *cobra.Command, err error) error {
	fmt.Fprintf(os.Stderr, "picket-lab: %v\nusage: %s\n", err, c.UseLine())
	return exitUsage
}
