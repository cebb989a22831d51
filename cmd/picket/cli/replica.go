package cli

import (
	"io"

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
