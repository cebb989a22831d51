package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/aymanbagabas/go-udiff"
	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/redact"
)

func (r *runner) configCommand() *cobra.Command {
	return parentCommand("config", "act", "Show, validate, compare, confirm or roll back the cluster configuration",
		r.configNewCommand(), r.configShowCommand(), r.configValidateCommand(), r.configSchemaCommand(),
		r.configHistoryCommand(), r.configDiffCommand(), r.configConfirmCommand(), r.configCancelCommand(), r.configRollbackCommand())
}

func (r *runner) configShowCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "show [REV]",
		Short: "Print the current cluster configuration or an earlier revision",
		Args:  cobra.MaximumNArgs(1),
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			ctx, cancel := requestContext(cmd)
			defer cancel()
			rev, err := parseRevision(append(args, "0")[0])
			if err != nil {
				return err
			}
			t, err := r.client().Config(ctx, rev)
			if err != nil {
				return err
			}
			if asJSON {
				return r.printJSON(t)
			}
			if t.Revision == 0 && t.Source == "" {
				r.notef("No cluster configuration has been applied yet. Write one and run: picket apply FILE")
				return nil
			}
			r.notef("%s", revisionHeader(t))
			if t.Source == "" {
				r.notef("This revision has no text and no groups, because it is the rollback of the first configuration.")
				return nil
			}
			r.printText(sanitizeLines(t.Source))
			return nil
		}),
	}
	addJSONFlag(c, &asJSON)
	return c
}

func (r *runner) configHistoryCommand() *cobra.Command {
	return configureQueryCommand(r, &cobra.Command{
		Use:   "history",
		Short: "List the stored revisions of the cluster configuration, newest first",
		Long: fmt.Sprintf(`The cluster stores the last %d revisions of its configuration (fewer if they are very large),
and records who applied each one, when, and what changed. You can show, compare and roll back
to any stored revision.`, state.MaxHistory),
		Args: exactArgs(),
	}, func(ctx context.Context, _ []string) ([]control.ConfigRevision, error) {
		return r.client().ConfigHistory(ctx)
	}, renderHistory)
}

func renderHistory(list []control.ConfigRevision) string {
	if len(list) == 0 {
		return "no configuration revisions are stored\n"
	}
	var rows [][]string
	for i := len(list) - 1; i >= 0; i-- {
		h := list[i]
		rev, when := strconv.FormatUint(h.Revision, 10), "-"
		if h.InForce {
			rev += " *"
		}
		if !h.Applied.IsZero() {
			when = h.Applied.UTC().Format(utcSeconds)
		}
		what := display.Line(strings.Join(h.Summary, "; "))
		if what == "" {
			what = "no functional changes"
		}
		if h.Unconfirmed {
			what = "(not confirmed) " + what
		}
		rows = append(rows, []string{rev, when, orDash(h.By), what})
	}
	var b strings.Builder
	writeTable(&b, []string{"revision", "applied", "by", "changes (* current revision)"}, rows)
	if p := list[len(list)-1].PendingConfirmation; p != nil {
		b.WriteString(display.Line(p.Text+"; "+p.Action) + "\n")
	}
	if list[0].LastKnown {
		b.WriteString(lastKnownNotice + "\n")
	}
	return b.String()
}

func (r *runner) configRollbackCommand() *cobra.Command {
	var asJSON, dryRun, force, acceptLoss bool
	var base uint64
	var confirm time.Duration
	c := &cobra.Command{
		Use:   "rollback REV [--dry-run]",
		Short: "Restore an earlier revision of the cluster configuration",
		Long: `Applies revision REV again, exactly as "picket apply" would: the configuration is checked
against the current state of the cluster and gets a new revision number. Only the
configuration is rolled back. Standby nodes, manual moves and stopped groups are not affected.

The rollback is refused if someone else applies a configuration at the same time.`,
		Example: "  picket config history\n  picket config diff 26\n  picket config rollback 26",
		Args:    exactArgs("REV"),
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			rev, err := parseRevision(args[0])
			if err != nil {
				return err
			}
			if base == 0 {
				ctx, cancel := requestContext(cmd)
				defer cancel()
				t, err := r.client().Config(ctx, 0)
				if err != nil {
					return err
				}
				base = t.Revision
			}
			a, err := r.sendOperation(cmd,
				withRollbackAfterFlag(cmd, control.Operation{Kind: operate.Rollback, Target: rev, Revision: base, DryRun: dryRun, Force: force, AcceptLoss: acceptLoss}, confirm))
			if err != nil {
				return err
			}
			return r.printChanges(a, asJSON)
		}),
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change without applying it")
	addForceFlag(c, &force)
	operate.AddAcceptLossFlag(c.Flags(), &acceptLoss)
	addRollbackAfterFlag(c, &confirm)
	c.Flags().Uint64Var(&base, "revision", 0, "roll back only if `N` is the current revision (default: the revision when the command starts)")
	addJSONFlag(c, &asJSON)
	return c
}

// configDiff is the output of "picket config diff --json".
type configDiff struct {
	// From and To name the two sides, such as "revision 26" or a file name.
	From string `json:"from"`
	To   string `json:"to"`
	// Diff is the unified diff of the two texts. It is empty if they are equal.
	Diff string `json:"diff"`
	// Changes summarizes the changes from From to To, as "picket apply --dry-run" does. It is never null.
	Changes []string `json:"changes"`
}

func (r *runner) configDiffCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "diff [REV [REV] | FILE]",
		Short: "Compare configuration revisions, or a file with the current revision",
		Long: `Without arguments, shows what the last apply changed. With one revision, compares that revision
with the current one. With two revisions, compares the first with the second. With a file
('-' for stdin), validates the file and compares the current revision with it. The output is a
line-by-line diff, followed by the summary of changes that "picket apply --dry-run" prints.

Exit codes: 0 whether or not there are differences, 2 invalid usage, 4 refused.`,
		Example: "  picket config diff\n  picket config diff 26 31\n  picket config diff cluster.yaml",
		Args:    cobra.MaximumNArgs(2),
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			from, to, err := r.loadDiffSides(cmd, args)
			if err != nil {
				return err
			}
			d := configDiff{From: from.label, To: to.label, Diff: udiff.Unified(from.label, to.label, from.text, to.text), Changes: []string{}}
			if d.Changes, err = changesBetween(from, to); err != nil {
				r.notef("note: cannot summarize the changes: %s", err)
			}
			if asJSON {
				return r.printJSON(d)
			}
			if d.Diff == "" {
				r.printText(fmt.Sprintf("no difference between %s and %s", d.From, d.To))
			}
			r.printText(sanitizeLines(d.Diff))
			for _, x := range d.Changes {
				r.printText("  " + display.Printable(x))
			}
			return nil
		}),
	}
	addJSONFlag(c, &asJSON)
	return c
}

// diffSide is one of the two configurations that a diff compares.
type diffSide struct{ label, text string }

// loadDiffSides returns the two configurations that the arguments of "picket config diff" select.
func (r *runner) loadDiffSides(cmd *cobra.Command, args []string) (from, to diffSide, err error) {
	if len(args) == 1 {
		if _, err := strconv.ParseUint(args[0], 10, 64); err != nil {
			return r.loadFileDiffSides(cmd, args[0])
		}
	}
	ctx, cancel := requestContext(cmd)
	defer cancel()
	var revs [2]uint64 // 0 means the current revision
	for i, a := range args {
		if revs[i], err = parseRevision(a); err != nil {
			return from, to, err
		}
	}
	if len(args) == 0 {
		list, err := r.client().ConfigHistory(ctx)
		if err != nil {
			return from, to, err
		}
		if len(list) < 2 {
			return from, to, control.Refused("", "there is no earlier revision to compare with", "to see the current configuration, run: picket config show")
		}
		revs[0] = list[len(list)-2].Revision
	}
	for i, s := range []*diffSide{&from, &to} {
		t, err := r.client().Config(ctx, revs[i])
		if err != nil {
			return from, to, err
		}
		*s = diffSide{fmt.Sprintf("revision %d", t.Revision), t.Source}
	}
	return from, to, nil
}

// loadFileDiffSides returns the current revision and the given file as the two sides of a diff.
func (r *runner) loadFileDiffSides(cmd *cobra.Command, file string) (from, to diffSide, err error) {
	c, _, err := r.readConfigAndExtractPasswords(file)
	if err != nil {
		return from, to, err
	}
	ctx, cancel := requestContext(cmd)
	defer cancel()
	t, err := r.client().Config(ctx, 0)
	return diffSide{fmt.Sprintf("revision %d", t.Revision), t.Source}, diffSide{fileLabel(file), c.Config.Source}, err
}

// changesBetween summarizes the changes between two configurations, one sentence per change. The result is
// never nil.
func changesBetween(from, to diffSide) ([]string, error) {
	b, err := config.ParseStoredCluster(to.label, []byte(to.text))
	if err != nil {
		return []string{}, err
	}
	var old *state.Config
	names := redact.Names{}
	if from.text != "" {
		a, err := config.ParseStoredCluster(from.label, []byte(from.text))
		if err != nil {
			return []string{}, err
		}
		old = &a.Config
		names.Add(old.Groups)
	}
	names.Add(b.Config.Groups)
	changes := []string{}
	for _, c := range state.DescribeChanges(old, &b.Config) {
		changes = append(changes, names.Hide(c))
	}
	return changes, nil
}

// parseRevision parses a revision number, or returns a usage error.
func parseRevision(s string) (uint64, error) {
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return 0, control.Usage("invalid revision '%s': use a number from 'picket config history'", s)
	}
	return n, nil
}

const lastKnownNotice = "not confirmed by a leader: this is the last revision known to this node"

// revisionHeader returns the line that "picket config show" prints to stderr to identify the revision.
func revisionHeader(t control.ConfigText) string {
	s := fmt.Sprintf("# revision %d", t.Revision)
	if !t.Applied.IsZero() {
		s += ", applied " + t.Applied.UTC().Format(utcSeconds)
	}
	if t.By != "" {
		s += " by " + t.By
	}
	if t.LastKnown {
		s += "; " + lastKnownNotice
	}
	return s
}

func pluralize(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
