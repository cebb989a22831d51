package cli

import "github.com/spf13/cobra"

func (r *runner) witnessCommand() *cobra.Command {
	c := parentCommand("witness", "setup", "Set up a tie-breaker for two-node clusters, or run a witness server",
		r.witnessAddCommand(), r.witnessRemoveCommand(), r.witnessListCommand(), r.witnessServeCommand())
	c.Long = `A two-node cluster needs a witness as a tie-breaker. Any small machine can be the witness server
for up to 250 clusters. Run "picket witness add" on that machine, then run the command that it
prints on one cluster node. See docs/how-to/witness.md.

Without a subcommand, this command runs "picket witness list".`
	r.configureWitnessListCommand(c)
	c.AddCommand(r.verbCommands("witness")...)
	return c
}
