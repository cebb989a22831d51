package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/resources/postgresql"
)

func (r *runner) postgresqlCommand() *cobra.Command {
	return parentCommand("postgresql", "act", "Inspect and maintain a replicated PostgreSQL database",
		r.postgresqlStatusCommand(),
		r.postgresqlRestartCommand(),
		r.postgresqlReinitCommand(),
		r.postgresqlRecoverCommand(),
		r.postgresqlCreateEmptyCommand(),
		r.postgresqlAcceptArchiveGapCommand(),
		r.postgresqlAcknowledgeSlotsCommand(),
	)
}

// database is the PostgreSQL resource that a command acts on, as one status has shown it.
type database struct {
	status   control.Status
	group    control.GroupStatus
	resource string
	replicas []control.CopyStatus
}

// findDatabase returns the PostgreSQL resource that args names, by its group or by its ID. Without an argument, the
// cluster must have only one.
func (r *runner) findDatabase(ctx context.Context, args []string) (database, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s, err := r.client().Status(ctx)
	if err != nil {
		return database{}, err
	}
	var found []database
	var all []string
	for _, g := range s.Groups {
		for _, c := range g.Copies {
			label := c.Resource + " in group " + g.Name
			if !strings.HasPrefix(c.Resource, postgresql.Kind.Name+":") || slices.Contains(all, label) {
				continue
			}
			if all = append(all, label); len(args) == 0 || args[0] == g.Name || args[0] == c.Resource {
				replicas := slices.DeleteFunc(slices.Clone(g.Copies), func(o control.CopyStatus) bool { return o.Resource != c.Resource })
				found = append(found, database{s, g, c.Resource, replicas})
			}
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(all) == 0:
		return database{}, control.Usage("the cluster has no postgresql resource; see docs/how-to/postgresql.md")
	}
	return database{}, control.Usage("name the group or the resource of one database; the cluster has %s", strings.Join(all, ", "))
}

// askDatabase sends a request to one node's replica of db, and decodes the response into result unless that is nil.
func (r *runner) askDatabase(ctx context.Context, db database, node string, result any, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	a, err := r.client().Operate(ctx, control.Operation{Kind: "replica-call", Node: node, Resource: db.resource, Args: args})
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal([]byte(a.Text), result)
}

// compareServers collects and evaluates the reports of all servers of db. It fails only if no node responds.
func (r *runner) compareServers(ctx context.Context, db database) (postgresql.Comparison, error) {
	reports, errs := make([]postgresql.ServerReport, len(db.replicas)), make([]error, len(db.replicas))
	var wg sync.WaitGroup
	for i, c := range db.replicas {
		wg.Go(func() {
			if errs[i] = r.askDatabase(ctx, db, c.Node, &reports[i], postgresql.RequestReport); errs[i] != nil {
				reports[i] = postgresql.ServerReport{Node: ids.Node(c.Node), Async: c.Async, Error: errs[i].Error()}
			}
		})
	}
	wg.Wait()
	if !slices.Contains(errs, nil) {
		return postgresql.Comparison{}, errs[0]
	}
	return postgresql.Compare(reports), nil
}

func (r *runner) postgresqlStatusCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "status [GROUP]",
		Short: "Show the servers, their pending changes and their differences",
		Long: `Shows the role, the version and the lag of each PostgreSQL server of GROUP, the changes that are
pending a restart, the settings that picket overrides, and everything that differs between the
nodes. GROUP can be omitted if the cluster has only one database. The command requires root.`,
		Example: "  picket postgresql status db",
		Args:    atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			db, err := r.findDatabase(cmd.Context(), args)
			if err != nil {
				return err
			}
			servers, err := r.compareServers(cmd.Context(), db)
			if err != nil {
				return err
			}
			return r.printResult(asJSON, databaseStatus{db.group.Name, db.resource, db.replicas, servers}, renderDatabase(db, servers))
		}),
	}
	addJSONFlag(c, &asJSON)
	return c
}

// databaseStatus is the JSON output of "picket postgresql status".
type databaseStatus struct {
	Group    string               `json:"group"`
	Resource string               `json:"resource"`
	Replicas []control.CopyStatus `json:"replicas"`
	postgresql.Comparison
}

func renderDatabase(db database, c postgresql.Comparison) string {
	var rows [][]string
	var problems, overrides, differences []string
	for i, s := range c.Servers {
		replica, role, inSync, lag := db.replicas[i], "standby", "no", ""
		if s.Primary {
			role = "primary"
		} else if s.Error != "" {
			role = "unknown"
		}
		if replica.Complete {
			inSync = "yes"
		} else if replica.Async {
			inSync = "async"
		}
		if replica.LagBytes != nil {
			lag = state.FormatBytes(*replica.LagBytes + replica.UnappliedBytes)
		}
		rows = append(rows, []string{string(s.Node), role, replica.State, inSync, orDash(lag), orDash(display.Line(s.Version)),
			orDash(display.Line(strings.Join(s.PendingRestart, ", ")))})
		problems = append(problems, serverProblems(s)...)
		if s.ReplayPaused {
			problems = append(problems, fmt.Sprintf("%s: WAL replay is paused; to resume it, run: select pg_wal_replay_resume()", s.Node))
		}
		for _, text := range s.Raised {
			overrides = append(overrides, fmt.Sprintf("%s: %s", s.Node, text))
		}
		for _, locale := range s.MissingLocales {
			problems = append(problems, fmt.Sprintf("%s: the locale %s is not installed", s.Node, locale))
		}
		for _, o := range s.Overrides {
			overrides = append(overrides, fmt.Sprintf("%s: %s", s.Node, o))
		}
	}
	for _, d := range c.Differences {
		differences = append(differences, d.String())
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s in group %s (%s)\n\n", db.resource, db.group.Name, db.group.State)
	writeTable(&b, []string{"node", "role", "state", "in sync", "lag", "version", "pending restart"}, rows)
	writeSection(&b, "Problems", problems)
	writeSection(&b, "Differences between the nodes", differences)
	writeSection(&b, "Settings without effect", overrides)
	return b.String()
}

// writeSection writes a heading and an indented list, unless the list is empty.
func writeSection(b *strings.Builder, heading string, lines []string) {
	if len(lines) > 0 {
		b.WriteString("\n" + heading + ":\n")
	}
	for _, line := range lines {
		b.WriteString(hangingLine("  ", display.Line(line)))
	}
}

// serverProblems lists the reasons why a server must not be restarted.
func serverProblems(s postgresql.ServerReport) (problems []string) {
	for _, text := range append([]string{s.Error, s.SettingsFailure(), s.Rejected}, s.ConfigErrors...) {
		if text != "" {
			problems = append(problems, fmt.Sprintf("%s: %s", s.Node, text))
		}
	}
	return problems
}

// restoreCheckTimeout limits how long an unresponsive node can delay "picket group start".
const restoreCheckTimeout = 3 * time.Second

// refuseStartAfterRestore refuses to start a stopped database if a backup has been restored on one of its nodes. The
// operator expects the restored data, but clients would write to the previous data on another node. The check asks the nodes,
// because the status can be a few seconds old, and it is skipped if they cannot be asked.
func (r *runner) refuseStartAfterRestore(ctx context.Context, op control.Operation) error {
	if op.Kind != "group-start" || op.Force {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, restoreCheckTimeout)
	defer cancel()
	db, err := r.findDatabase(ctx, []string{op.Group})
	if err != nil || db.group.Wanted == control.WantedStarted {
		return nil
	}
	servers, _ := r.compareServers(ctx, db)
	for _, s := range servers.Servers {
		if s.Restored != "" {
			return control.Refused(string(reason.DatabaseRestored),
				display.Line(fmt.Sprintf("%s on %s seems to have been restored (%s), and a start would not use that data", s.DataDir, s.Node, s.Restored)),
				fmt.Sprintf("to return all nodes to it, run: picket postgresql recover %s --node %s; to start without it, add --force", op.Group, s.Node))
		}
	}
	return nil
}

func (r *runner) postgresqlCreateEmptyCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "create-empty [GROUP]",
		Short: "Start with an empty database in place of a missing one",
		Long: `Lets GROUP start with an empty database although its nodes have had another one. The command is
refused if a node has data in the resource's directory, and it deletes nothing. Repeat it if a
daemon restarts before the group has started. See docs/concepts/replication.md.`,
		Example: "  picket postgresql create-empty db",
		Args:    atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			db, err := r.findDatabase(cmd.Context(), args)
			if err != nil {
				return err
			}
			for _, replica := range db.replicas {
				var changed bool
				// The first start does not wait for an asynchronous node that is down.
				if err := r.askDatabase(cmd.Context(), db, replica.Node, &changed, postgresql.RequestAllowEmpty); err != nil && !replica.Async {
					return err
				}
				r.changed = r.changed || changed
			}
			return r.printChange(r.changed, "group "+db.group.Name+" may start with an empty database")
		}),
	}
	addJSONFlag(c, new(bool))
	return c
}

func (r *runner) postgresqlAcceptArchiveGapCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "accept-archive-gap [GROUP]",
		Short: "End the warning about WAL files that the archive lacks",
		Long: `Makes picket give up the WAL files that status reports as missing from the archive, and delete
any copies that the nodes have retained. No earlier backup can be recovered across those files,
so take a new base backup first. See docs/how-to/postgresql-backups.md.`,
		Example: "  picket postgresql accept-archive-gap db",
		Args:    atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			db, err := r.findDatabase(cmd.Context(), args)
			if err != nil {
				return err
			}
			if db.group.Owner == "" {
				return control.Refused("", "group "+db.group.Name+" has no primary", "to see why, run: picket why "+db.group.Name)
			}
			var gap string
			if err := r.askDatabase(cmd.Context(), db, db.group.Owner, &gap, postgresql.RequestAcceptArchiveGap); err != nil {
				return err
			}
			if gap == "" {
				return r.printChange(false, "the archive has no known gap")
			}
			return r.printChange(true, "accepted that the archive lacks "+display.Line(gap))
		}),
	}
	addJSONFlag(c, new(bool))
	return c
}

func (r *runner) postgresqlReinitCommand() *cobra.Command {
	x := replicaOrder{runner: r}
	var o postgresql.ReinitOptions
	c := &cobra.Command{
		Use:   "reinit [GROUP] --node NODE [--from primary|backup|directory]",
		Short: "Rebuild a standby from the primary or from a backup",
		Long: `Replaces the data of the standby on NODE, including its tablespaces, and waits until it is in
sync. The data comes from the primary, from the command in the resource's key restore_backup, or
from a backup that you have already restored into the data directory. Data that picket did not
put there is kept next to the data directory. The command requires a running primary on another
node. If it is interrupted, the node continues. See docs/how-to/postgresql-backups.md.

Exit codes: 0 the standby is in sync, 4 the request was refused, 7 the timeout expired,
8 the standby could not be rebuilt.`,
		Example: "  picket postgresql reinit db --node node2 --from backup",
		Args:    atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			if !slices.Contains([]string{postgresql.FromPrimary, postgresql.FromBackup, postgresql.FromDirectory}, o.From) {
				return control.Usage("--from must be primary, backup or directory")
			}
			if o.Delta && o.From != postgresql.FromBackup {
				return control.Usage("--delta requires --from backup")
			}
			if err := x.find(cmd.Context(), args); err != nil {
				return err
			}
			return x.reinitialize(cmd.Context(), o)
		}),
	}
	x.addFlags(c, "the `NODE` whose standby to rebuild")
	f := c.Flags()
	f.StringVar(&o.From, "from", postgresql.FromPrimary, "the `SOURCE`: primary, backup or directory")
	f.BoolVar(&o.Delta, "delta", false, "leave the old files for restore_backup to reuse")
	f.BoolVar(&o.Discard, "discard", false, "delete restored or unrelated data instead of keeping it")
	f.BoolVar(&o.Force, "force", false, "rebuild the standby even if no other standby is in sync")
	return c
}

func (x *replicaOrder) reinitialize(ctx context.Context, o postgresql.ReinitOptions) error {
	if !x.dryRun {
		o.ID = newOperationID()
	}
	var plan string
	if err := x.send(ctx, postgresql.RequestReinit, o, &plan); err != nil {
		return err
	}
	if x.dryRun {
		return x.printChange(true, x.node+" would "+display.Line(plan))
	}
	x.notef("%s will %s", x.node, display.Line(plan))
	kept, err := x.awaitOrder(ctx, postgresql.RequestReinitStatus, o.ID, "fix the problem, and run the command again")
	if err != nil {
		return err
	}
	if err := x.await(ctx, func() (string, bool) {
		if c := x.replica(); !c.Complete && !c.Async || c.State != "ready" {
			return x.node + " is not in sync: " + c.Text, c.State != "ready" && c.State != "busy" || !x.db.group.Is(state.GroupRunning)
		}
		return "", false
	}); err != nil {
		return err
	}
	if kept != "" {
		kept = "; its old data is kept in " + kept
	}
	outcome := "is in sync"
	if x.replica().Async {
		outcome = "is running"
	}
	return x.printChange(true, fmt.Sprintf("the standby on %s has been rebuilt and %s%s", x.node, outcome, kept))
}
