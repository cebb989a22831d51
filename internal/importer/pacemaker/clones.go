package pacemaker

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// inPromotableClone reports whether r is, or is part of, a promotable clone.
func (r *resource) inPromotableClone() bool { return r.root().isPromotable() }

// isReplicated reports whether a primitive keeps replicas of its data on several nodes. A bundle does not
// declare this, so a primitive in a bundle is recognized by its agent.
func (r *resource) isReplicated() bool {
	return r.inPromotableClone() || r.usesAgent("drbd", "galera", "rabbitmq-cluster") ||
		r.root().kind == "bundle" && r.usesAgent("redis", "ovndb-servers")
}

// agentStateAttr matches the attributes in which agents record replication state. Their values are only a
// snapshot.
var agentStateAttr = lazyregexp.New(`^(master-|hana[_-]|lpa_)|(-data-status|[_-]REPL[_-]INFO|_mysql_master_IP)$`)

// debianDataDir matches the data directory that pg_createcluster creates for PostgreSQL 13 or later, and
// captures VERSION/NAME.
var debianDataDir = lazyregexp.New(`^/var/lib/postgresql/((?:1[3-9]|[2-9]\d)/\w[\w.-]*)$`)

// convertPostgreSQL converts a replicated PostgreSQL into picket's built-in resource. It returns false if the
// database must keep its resource agent.
func (im *importer) convertPostgreSQL(r *resource) (convert.Resource, bool) {
	m := debianDataDir.FindStringSubmatch(path.Clean(r.params.get("datadir", "pgdata")))
	if m == nil {
		im.noteMapped(r.line, "for version 13 or later, you can replace it with a 'postgresql' resource that has 'data_dir' (docs/how-to/postgresql.md)",
			"%s keeps its resource agent, because the importer converts only a database of version 13 or later in "+
				"/var/lib/postgresql/VERSION/NAME", printable(r.id))
		return convert.Resource{}, false
	}
	r.params.take("datadir", "pgdata")
	if mode := r.params.takeIf(oneOf("sync", "async"), "rep_mode"); mode != "sync" {
		was := "replicated asynchronously, so a failover could lose recent commits"
		if mode == "" {
			was = "relied on postgresql.conf to decide whether a commit waits for a standby"
		}
		im.noteTodo(r.line, "if commits must not wait, set the acceptable data loss, for example 'max_loss: 16MB'",
			"%s %s; under picket, every commit waits for the standbys and no commit is lost ('max_loss: 0')", printable(r.id), was)
	}
	im.reportUnusedAsDropped(r.params, "picket manages the database and its replication itself, using the files in /etc/postgresql/"+m[1])
	return convert.ReplicatedResource("postgresql", m[1]), true
}

// chooseMinStandbys returns the key that a database with two replicas requires. Only the pgsql agent is known to have let commits
// continue without the standby.
func (im *importer) chooseMinStandbys(r *resource) convert.Pair {
	if r.usesAgent("pgsql") {
		im.noteTodo(r.line, "to make them wait instead, set 'min_standbys: 1'",
			"as before, commits to %s continue on one node while the other is down ('min_standbys: 0')", printable(r.id))
		return convert.Pair{Key: "min_standbys", Value: "0"}
	}
	im.noteTodo(r.line, "to let them continue with a single copy, set 'min_standbys: 0'",
		"commits to %s wait while either node is down ('min_standbys: 1')", printable(r.id))
	return convert.Pair{Key: "min_standbys", Value: "1"}
}

// reportReplicaDifferences compares the nodes on which each clone or replicated resource now runs with the nodes that had
// an instance under Pacemaker. It also reports file systems on DRBD devices that no resource promotes.
func (im *importer) reportReplicaDifferences() {
	for _, p := range im.primitives {
		if p.unit == nil || p.state == stateStopped {
			continue
		}
		if p.usesAgent("Filesystem") && convert.IsDRBDDevice(p.params.get("device")) && !slices.ContainsFunc(im.primitives, (*resource).usesDRBD) {
			im.NoteUnmanagedDRBD("", p.line, p.params.get("device"))
		}
		if !p.inPromotableClone() && p.disposition != dispClone {
			continue
		}
		clone, nodes := p.root(), im.preferredNodes(p.unit)
		if len(nodes) == 2 && strings.HasPrefix(string(p.converted.Conf.ID), "postgresql:") {
			p.converted.Keys = append(p.converted.Keys, im.chooseMinStandbys(p))
		}
		switch most := parseScore(cmp.Or(clone.meta.get("clone-max"), "inf")); {
		case len(nodes) > most:
			im.noteTodo(clone.line, "remove the nodes that should not run an instance from 'nodes'",
				"%s had %d instances, but now has one on each of the %d nodes of group %s",
				printable(clone.id), most, len(nodes), p.unit.name)
		case p.inPromotableClone() && len(nodes) < min(most, len(p.instanceNodes)):
			barred := slices.DeleteFunc(slices.Clone(p.instanceNodes), func(n *node) bool { return slices.Contains(nodes, n) })
			im.noteLost(clone.line, "append those nodes to the group's 'nodes', which also allows promotion there",
				"%s no longer has a replica on %s, where it was not allowed to be promoted, because replicas run only "+
					"on the nodes of group %s",
				printable(clone.id), display.And(nodeNames(barred)), p.unit.name)
		}
	}
}

// usesDRBD reports whether a primitive promotes DRBD, either as the OCF agent or as Heartbeat's drbddisk
// script.
func (r *resource) usesDRBD() bool { return r.isDRBD() || r.agent == "drbddisk" }

// isColocatedWithPromoted reports whether r, or another colocation between the same two top-level resources, refers to
// the promoted instance. It is always true for a relation within a group.
func (im *importer) isColocatedWithPromoted(r *relation) bool {
	return r.source == nil || slices.ContainsFunc(im.relations, func(o *relation) bool {
		return o.kind == relWith && o.promoted && o.a.root() == r.a.root() && o.b.root() == r.b.root()
	})
}

// cloneVerdict returns the verdict on relation r between the primitives x and y, at least one of which is a
// clone.
func cloneVerdict(r *relation, x, y *resource) verdict {
	a, b, u, o := printable(r.a.id), printable(r.b.id), x.unit, y.unit
	switch {
	case r.kind == relApart && len(commonNodes(u.allowedNodes(), o.allowedNodes())) == 0:
		return keptVerdict("groups %s and %s have no node in common", u.name, o.name)
	case r.kind == relApart:
		return r.brokenVerdict("give their groups different 'nodes'", "%s and %s can run on the same node", a, b)
	case u == o && (r.kind == relWith || slices.Index(u.members, y) < slices.Index(u.members, x)):
		return keptVerdict("enforced within group %s", u.name)
	case slices.Contains(u.clones, o):
		return keptVerdict("group %s runs only on nodes where the clones of %s are healthy ('beside')", u.name, o.name)
	case o.isCloned():
		return r.brokenVerdict("to prevent that, restrict group "+u.name+" to the nodes of "+o.name+" and add 'beside: "+
			o.name+"'",
			"%s can start and keep running on a node where %s is not running", a, b)
	}
	return r.brokenVerdict("check that it can run without that resource on every node",
		"the instances of %s run regardless of the state of %s", a, b)
}
