package cli

import "github.com/spf13/cobra"

func (r *runner) witness() *cobra.Command {
	c := parentCommand("witness", "setup", "Give two nodes a third vote, or be the witness of many clusters",
		r.witnessAdd(), r.witnessRemove(), r.witnessList(), r.witnessServe())
	c.Long = `Two nodes need a third vote. Any small machine can keep it, for up to 250 clusters:
run picket witness add there, and the line that it prints on a node (docs/how-to/witness.md).
Without a command this is picket witness list.`
	r.listsWitness(c)
	c.AddCommand(r.verbs("witness")...)
	return c
}
