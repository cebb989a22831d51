package postgresql

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// Comparison is the configuration of all servers of a resource.
type Comparison struct {
	Servers     []ServerReport `json:"servers"`
	Differences []Difference   `json:"differences"`
	// awaitsPrimary lists, for each node, the pending limits that only a restart of the primary can lower.
	awaitsPrimary map[ids.Node][]string
}

// Difference is a parameter, an extension or a collation library that is not the same on all nodes.
type Difference struct {
	Name string `json:"name"`
	// Values is empty for a node that lacks the item. A value that may contain a password is replaced with a digest.
	Values map[ids.Node]string `json:"values"`
}

// String describes the difference for a person.
func (d Difference) String() string {
	var parts []string
	for _, n := range slices.Sorted(maps.Keys(d.Values)) {
		parts = append(parts, fmt.Sprintf("%s: %.60s", n, cmp.Or(d.Values[n], "none")))
	}
	return d.Name + " (" + strings.Join(parts, ", ") + ")"
}

// nodeSpecific matches the parameters that depend on a server's role, its machine or its directory layout.
var nodeSpecific = lazyregexp.New(`_(file|dir|directory|directories)$|^(primary_|recovery_target|recovery_min_apply_delay$|transaction_(read_only|isolation|deferrable)$)|` +
	`^(cluster_name|listen_addresses|hot_standby|synchronous_standby_names|synchronized_standby_slots|sync_replication_slots|restore_command|wal_recycle|max_stack_depth)$`)

// sizedFromSharedBuffers matches the parameters whose default depends on shared_buffers.
var sizedFromSharedBuffers = lazyregexp.New(`^(wal|commit_timestamp|subtransaction|transaction)_buffers$|^io_max_concurrency$`)

// Compare evaluates the reports of all nodes of a group. A node that did not respond needs a report with an Error.
func Compare(reports []ServerReport) Comparison {
	c := Comparison{Servers: slices.Clone(reports), Differences: []Difference{}, awaitsPrimary: map[ids.Node][]string{}}
	wanted := make([]limits, len(reports))
	for i, r := range reports {
		if r.Async {
			wanted[i] = limits{} // The others do not keep a limit for its sake.
		} else if r.Details != nil {
			wanted[i] = r.Details.Wanted
		}
	}
	var exempt []string
	all := settings{}
	for i, r := range reports {
		if r.Details == nil {
			continue
		}
		pending := slices.Clone(r.PendingRestart)
		for name, final := range lowerLimits(r.Details.Next, append(slices.Clip(wanted), r.Details.Wanted), r.Details.Declared) {
			if parseInt(r.Details.Values[name]) != final {
				if pending = append(pending, name); final < r.Details.Next[name] {
					c.awaitsPrimary[r.Node] = append(c.awaitsPrimary[r.Node], name)
				}
			}
		}
		slices.Sort(pending)
		c.Servers[i].PendingRestart, c.Servers[i].Details = pending, nil
		exempt = slices.Concat(exempt, pending, r.Details.Exempt) // A pending change is reported as such.
		maps.Copy(all, r.Details.Values)
	}
	for _, name := range all.names() {
		if slices.Contains(exempt, strings.TrimPrefix(name, extensionPrefix)) || nodeSpecific.MatchString(name) ||
			sizedFromSharedBuffers.MatchString(name) && differs(valuesByNode(reports, "shared_buffers")) ||
			name == "archive_command" && differs(valuesByNode(reports, "archive_mode")) { // It is shown as "(disabled)".
			continue
		}
		if values := valuesByNode(reports, name); differs(values) {
			c.Differences = append(c.Differences, Difference{name, values})
		}
	}
	// Extensions and collations come first, because they can break queries after a failover.
	slices.SortStableFunc(c.Differences, func(a, b Difference) int { return strings.Count(b.Name, " ") - strings.Count(a.Name, " ") })
	return c
}

// valuesByNode returns each node's value of an item. It omits a node that does not know a parameter, which follows from a
// different library or minor version.
func valuesByNode(reports []ServerReport, name string) map[ids.Node]string {
	values := map[ids.Node]string{}
	for _, r := range reports {
		if r.Details == nil || r.Async && name == "hot_standby_feedback" {
			continue
		}
		if value, known := r.Details.Values[name]; known || !parameterName.MatchString(name) {
			values[r.Node] = value
		}
	}
	return values
}

func differs(values map[ids.Node]string) bool {
	return len(slices.Compact(slices.Sorted(maps.Values(values)))) > 1
}

// RestartOrder returns the nodes to restart, one after the other. With pendingOnly, it omits the servers that have no
// pending change.
//
// Standbys go first, because they must have a raised limit before the primary uses it, and because a mistake then does not
// affect the primary. A lowered limit needs the opposite order. A standby that has both kinds of change is listed twice.
func (c Comparison) RestartOrder(pendingOnly bool) []ids.Node {
	var before, primary, after []ids.Node
	for _, s := range c.Servers {
		switch lowered := len(c.awaitsPrimary[s.Node]); {
		case pendingOnly && len(s.PendingRestart) == 0:
		case s.Primary:
			primary = append(primary, s.Node)
		case lowered == 0:
			before = append(before, s.Node)
		case lowered == len(s.PendingRestart):
			after = append(after, s.Node)
		default:
			before, after = append(before, s.Node), append(after, s.Node)
		}
	}
	return slices.Concat(before, primary, after)
}

// AwaitsPrimary reports whether a node has a limit that cannot be lowered until the primary has been restarted in place
// and the node has learned of that.
func (c Comparison) AwaitsPrimary(n ids.Node) bool { return len(c.awaitsPrimary[n]) > 0 }
