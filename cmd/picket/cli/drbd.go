package cli

import (
	"os"

	"github.com/spf13/cobra"
)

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
