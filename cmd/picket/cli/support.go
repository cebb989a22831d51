package cli

import (
	"errors"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/doctor"
	"github.com/picket-ha/picket/internal/display"
)

func (r *runner) supportCommand() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:     "support [--output FILE]",
		GroupID: "look",
		Short:   "Create a support bundle for this node, with known secrets removed",
		Long: `Writes a tar.gz file (mode 0600) that contains the status, events, fencing history, the
configuration and its history, metrics, the findings of "picket doctor", the daemon's journal,
addresses, routes, firewall rules, the state files stored next to the Raft log, and saved
decisions.

The command removes this node's keys, the contents of every secret file that a current or
earlier cluster configuration refers to, anything that looks like a secret, and all comments.
It reports what it removed and which secrets it cannot detect, so review the bundle before you
share it. If the daemon does not respond, the bundle lists what is missing. Run the command as
root on every node.`,
		Args: exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			o := doctor.Options{Paths: r.paths, Version: r.hooks.Version}
			if output == "-" {
				if r.stdout == io.Writer(os.Stdout) && isTerminal(os.Stdout) {
					return control.Usage("refusing to write a tar.gz file to a terminal: use --output FILE")
				}
				redaction, err := doctor.WriteSupportBundle(cmd.Context(), o, r.stdout)
				if err == nil {
					r.reportRedaction(redaction)
				}
				return err
			}
			if output == "" {
				output = "picket-support-" + r.now().UTC().Format("20060102T150405Z") + ".tar.gz"
			}
			f, err := os.OpenFile(output, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return control.Usage("cannot create the output file: %v; choose another with --output FILE", err)
			}
			redaction, err := doctor.WriteSupportBundle(cmd.Context(), o, f)
			if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
				return errors.Join(err, os.Remove(output))
			}
			r.printText(output)
			r.reportRedaction(redaction)
			return nil
		}),
	}
	c.Flags().StringVarP(&output, "output", "o", "",
		"write to `FILE`, which must not exist, or '-' for stdout (default: picket-support-TIME.tar.gz in the current directory)")
	return c
}

// reportRedaction prints the redaction summary that is also in the bundle's README. It then warns about secrets
// that were too short to remove, which only the creator of the bundle should learn about.
func (r *runner) reportRedaction(redaction doctor.Redaction) {
	for line := range strings.Lines(redaction.String()) {
		r.notef("%s", display.Printable(strings.TrimSuffix(line, "\n")))
	}
	for _, location := range redaction.Short {
		r.notef("warning: the secret in %s is too short to be removed automatically; check the bundle for it manually", display.Printable(location))
	}
}
