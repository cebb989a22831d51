package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
)

// maxShadowRecords is the maximum number of records in the text output. The JSON output contains all of them.
const maxShadowRecords = 40

func (r *runner) shadowCommand() *cobra.Command {
	c := configureQueryCommand(r, &cobra.Command{
		Use:     "shadow [--json]",
		GroupID: "setup",
		Short:   "Compare another cluster manager's actions with picket's decisions",
		Long: `In a shadow cluster (picket init --shadow), picket makes decisions but does not act on them,
while Pacemaker, keepalived or Heartbeat runs the services on the same machines. This command
shows where each service is running. For each incident it lists what the other cluster manager
did, what picket would have done and why, and how long the service was down.`,
		Args: exactArgs(),
	}, func(ctx context.Context, _ []string) (control.Shadow, error) {
		return r.client().Shadow(ctx)
	}, func(s control.Shadow) string {
		return renderShadow(s, r.now())
	})
	c.AddCommand(r.shadowEndCommand())
	return c
}

// renderShadow renders the totals, the location of each group, and the records, newest first.
func renderShadow(s control.Shadow, now time.Time) string {
	var b strings.Builder
	writeLabeled(&b, "cluster", orDash(s.Cluster)+" (shadow cluster: picket makes decisions but does not act on them)")
	days := int(now.Sub(s.Since).Hours() / 24)
	writeLabeled(&b, "sum", fmt.Sprintf("%s, %s, %s", pluralize(days, "day"), pluralize(s.Decisions, "decision"),
		pluralize(s.Differences, "difference")))
	if len(s.Groups) > 0 {
		var rows [][]string
		for _, g := range s.Groups {
			rows = append(rows, []string{orDash(g.Group), orDash(strings.Join(g.On, ", ")), orDash(g.Picket), display.Line(g.Text)})
		}
		b.WriteString("\n")
		writeTable(&b, []string{"group", "runs on", "picket", ""}, rows)
	}
	var rows [][]string
	for _, x := range slices.Backward(s.Records) {
		if len(rows) == maxShadowRecords {
			break
		}
		rows = append(rows, shadowRow(x))
	}
	if len(rows) == 0 {
		b.WriteString("\nno incidents have been recorded yet\n")
		return b.String()
	}
	b.WriteString("\n")
	writeTable(&b, []string{"when (UTC)", "what", "same", "down", "picket", "details"}, rows)
	if more := len(s.Records) - len(rows); more > 0 {
		fmt.Fprintf(&b, "%d older records are not shown; see: picket shadow --json\n", more)
	}
	return b.String()
}

func shadowRow(x control.ShadowRecord) []string {
	same, down, own := markAsWarning("NO"), "-", "-"
	if x.Same {
		same = "yes"
	}
	if x.Kind == control.ShadowMove {
		down, own = formatAgeMS(x.OtherDownMS), formatAgeMS(x.PicketDownMS)
	}
	text := "the other manager " + x.Other + "; picket " + x.Picket
	if x.Why != "" {
		text += ": " + x.Why
	}
	if x.Times > 1 {
		text += fmt.Sprintf(" (%d times)", x.Times)
	}
	return []string{x.Time.UTC().Format("01-02 15:04:05"), orDash(x.Group + x.Node), same, down, own, display.Line(text)}
}

func (r *runner) shadowEndCommand() *cobra.Command {
	var remove, yes bool
	c := &cobra.Command{
		Use:   "end [FILE] [--remove]",
		Short: "Save a shadow cluster's configuration, or remove the shadow cluster",
		Long: `Writes the current cluster configuration to FILE (default: cluster.yaml), so that you can apply
it to the real cluster, and prints the remaining migration steps.

With --remove, the command instead removes the shadow cluster from this machine: it stops the
daemon and deletes the keys, the Raft log and the node configuration. A shadow cluster cannot
be converted to a real one, because its Raft log records fencing that never took place.`,
		Example: `  picket shadow end cluster.yaml     on one node
  picket shadow end --remove         then on every node`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return exactArgs("FILE")(cmd, args)
			}
			return nil
		},
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			if remove {
				if len(args) > 0 {
					return control.Usage("--remove cannot be combined with FILE: save the configuration first, in a separate command")
				}
				return r.removeLocalShadowNode(cmd, yes)
			}
			return r.saveClusterFile(cmd, slices.Concat(args, []string{"cluster.yaml"})[0])
		}),
	}
	c.Flags().BoolVar(&remove, "remove", false, "remove the shadow cluster from this machine")
	c.Flags().BoolVar(&yes, "yes", false, "with --remove: do not ask for confirmation")
	addJSONFlag(c, new(bool))
	return c
}

// saveClusterFile writes the current cluster configuration to path and prints the remaining migration steps. It
// does not overwrite a file with different contents.
func (r *runner) saveClusterFile(cmd *cobra.Command, path string) error {
	ctx, cancel := requestContext(cmd)
	defer cancel()
	if _, err := r.client().Shadow(ctx); err != nil { // This request fails unless the cluster is a shadow cluster.
		return err
	}
	t, err := r.client().Config(ctx, 0)
	if err != nil {
		return err
	}
	if t.Source == "" {
		return control.Refused("", "there is nothing to save, because no cluster configuration has been applied",
			"to remove the shadow cluster, run this on each node: picket shadow end --remove")
	}
	if path, err = filepath.Abs(path); err != nil {
		return err
	}
	old, err := os.ReadFile(path)
	isNew := errors.Is(err, fs.ErrNotExist)
	switch {
	case err == nil && !bytes.Equal(old, []byte(t.Source)):
		return control.Refused("", path+" already exists with different contents and was not overwritten", "specify a different FILE")
	case err == nil:
	case !isNew:
		return control.Refused("", err.Error(), "specify a different FILE")
	default:
		if err := atomicfile.Write(path, []byte(t.Source), 0o600); err != nil {
			return control.Refused("", err.Error(), "specify a different FILE")
		}
	}
	return r.printChange(isNew, fmt.Sprintf(`Saved the cluster configuration to %s (revision %d). Nothing else was changed.

To let picket manage the services, follow these steps (about a minute of downtime):
  1. on every node:      picket shadow end --remove
  2. on every node:      stop the other cluster manager and disable it at boot
  3. on the first node:  picket init, without --shadow; on the others: picket join
  4. on the first node:  picket apply %s`, display.Printable(path), t.Revision, display.Printable(path)))
}

// removeLocalShadowNode removes this machine's node of a shadow cluster. It asks for confirmation unless yes is set.
func (r *runner) removeLocalShadowNode(cmd *cobra.Command, yes bool) error {
	if !yes {
		if !r.mayPrompt() {
			return control.Usage("%s, so --remove requires --yes", r.whyNoPrompt())
		}
		r.notef("This stops picket on this machine and deletes the shadow cluster's keys, Raft log and recorded differences from %s. To keep the differences, first save the output of 'picket shadow --json'. Services are not affected.",
			r.paths.StateDir)
		if a, _ := r.prompt("Type yes to continue: "); a != "yes" {
			return control.Refused("", "nothing was removed", "")
		}
	}
	notes, err := r.hooks.EndShadow(cmd.Context(), r.paths)
	switch {
	case errors.Is(err, config.ErrNotANode):
		return r.printChange(false, display.Printable("nothing to change: "+err.Error()))
	case err != nil:
		return control.Refused("", err.Error(), "")
	}
	return r.printChange(true, display.Printable(strings.Join(notes, "\n")))
}
