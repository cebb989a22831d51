package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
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
