package cli

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// replicaCommand has the commands by which programs reach this node's copy of a resource. No person types them.
func (r *runner) replicaCommand() *cobra.Command {
	c := &cobra.Command{Use: "replica", Short: "Let an agent communicate with the local replica of a resource", Hidden: true}
	c.AddCommand(&cobra.Command{
		Use:   "call RESOURCE -- ARGUMENT...",
		Short: "Forward an agent's request to this node's replica of a resource",
		Args:  cobra.MinimumNArgs(1),
		RunE:  runE(func(cmd *cobra.Command, args []string) error { return r.callReplica(cmd, args[0], args[1:]) }),
	})
	return c
}

// callReplica prints the answer of a copy as it is, and ends with its exit code.
func (r *runner) callReplica(cmd *cobra.Command, resource string, args []string) error {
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
