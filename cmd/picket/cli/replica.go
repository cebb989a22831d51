package cli

import (
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// replicaCommand returns the hidden command through which programs reach this node's replica of a resource. It
// is not meant for users.
func (r *runner) replicaCommand() *cobra.Command {
	c := &cobra.Command{Use: "replica", Short: "Let an agent communicate with the local replica of a resource", Hidden: true}
	c.AddCommand(&cobra.Command{
		Use:   "call RESOURCE -- ARGUMENT...",
		Short: "Forward an agent's request to this node's replica of a resource",
		Args:  cobra.MinimumNArgs(1),
		RunE:  wrapRunErrors(func(cmd *cobra.Command, args []string) error { return r.callResourceReplica(cmd, args[0], args[1:]) }),
	})
	return c
}

// callResourceReplica sends args to this node's replica of a resource. It prints the reply unchanged, and returns the
// replica's exit code as an exitCode error unless it is zero.
func (r *runner) callResourceReplica(cmd *cobra.Command, resource string, args []string) error {
	ctx, cancel := requestContext(cmd)
	defer cancel()
	a, err := r.client().Operate(ctx, control.Operation{Kind: "replica-call", Resource: resource, Args: args})
	if err != nil {
		return err
	}
	if _, err := io.WriteString(cmd.OutOrStdout(), a.Text); err != nil || a.Exit == 0 {
		return err
	}
	return exitCode(a.Exit)
}

// exitPeerOutdated is the exit code with which the fence-peer handler tells DRBD to resume writes.
const exitPeerOutdated = 4

// drbdCommand returns the hidden command that DRBD calls as its handlers. The kernel acts on exit codes 3 to 7
// from fence-peer, so an error must never produce one of those codes.
func (r *runner) drbdCommand() *cobra.Command {
	c := &cobra.Command{Use: "drbd", Short: "Run DRBD handlers", Hidden: true}
	for _, handler := range []string{"fence-peer", "after-resync-target"} {
		c.AddCommand(&cobra.Command{
			Use:   handler,
			Short: "Run the DRBD handler with this name",
			Args:  cobra.NoArgs,
			RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
				name := os.Getenv("DRBD_RESOURCE")
				if name == "" {
					r.notef("DRBD_RESOURCE is not set: this command must be called from the 'handlers' section of a DRBD resource")
					return exitCode(1)
				}
				err := r.callResourceReplica(cmd, "drbd:"+name, []string{handler})
				if err == nil || err == exitCode(exitPeerOutdated) {
					return err
				}
				r.notef("%v", err)
				return exitCode(1)
			}),
		})
	}
	return c
}
