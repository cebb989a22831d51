package pacemaker

import (
	"cmp"
	"path"
	"regexp"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// inPromotableClone reports whether one instance of a primitive is promoted.
func (r *resource) inPromotableClone() bool { return r.root().isPromotable() }

// isReplicated reports whether a primitive keeps copies of data on several nodes. A bundle does not say so of its own.
func (r *resource) isReplicated() bool {
	return r.inPromotableClone() || r.usesAgent("drbd", "galera", "rabbitmq-cluster") || r.root().kind == "bundle" && r.usesAgent("redis", "ovndb-servers")
}

// agentStateAttr matches the attributes in which agents keep the state of a replication. Their values are of one moment.
var agentStateAttr = regexp.MustCompile(`^(master-|hana[_-]|lpa_)|(-data-status|[_-]REPL[_-]INFO|_mysql_master_IP)$`)

// debianDataDir matches the directory in which pg_createcluster puts the data of VERSION/NAME, from version 13 on.
var debianDataDir = regexp.MustCompile(`^/var/lib/postgresql/((?:1[3-9]|[2-9]\d)/\w[\w.-]*)$`)

// convertPostgreSQL makes picket's own resource of a database that replicates. It is not ok where that has to stay with its agent.
func (im *importer) convertPostgreSQL(r *resource) (convert.Resource, bool) {
	m := debianDataDir.FindStringSubmatch(path.Clean(r.params.get("datadir", "pgdata")))
	if m == nil {
		im.mapped(r.line, "", "%s keeps its resource agent, because picket's built-in PostgreSQL support requires the "+
			"Debian packages of version 13 or later, with data in /var/lib/postgresql/VERSION/NAME", printable(r.id))
		return convert.Resource{}, false
	}
	r.params.take("datadir", "pgdata")
	if mode := r.params.takeIf(oneOf("sync", "async"), "rep_mode"); mode != "sync" {
		was := "replicated asynchronously, so a failover could lose recent commits"
		if mode == "" {
			was = "relied on postgresql.conf to decide whether a commit waits for a standby"
		}
		im.todo(r.line, "if commits must not wait, set the acceptable data loss, for example 'max_loss: 16MB'",
			"%s %s; under picket, every commit waits for the standbys and no commit is lost ('max_loss: 0')", printable(r.id), was)
	}
	im.drop(r.params, "picket manages the database and its replication itself, using the files in /etc/postgresql/"+m[1])
	return convert.Promoted("postgresql", m[1]), true
}

// verifyReplicas compares the nodes that have a copy of a resource with those that had an instance.
func (im *importer) verifyReplicas() {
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
		switch most := parseScore(cmp.Or(clone.meta.get("clone-max"), "inf")); {
		case len(nodes) > most:
			im.todo(clone.line, "remove the nodes that should not run an instance from 'nodes'",
				"%s had %d instances, but now has one on each of the %d nodes of group %s",
				printable(clone.id), most, len(nodes), p.unit.name)
		case p.inPromotableClone() && len(nodes) < min(most, len(p.instanceNodes)):
			barred := slices.DeleteFunc(slices.Clone(p.instanceNodes), func(n *node) bool { return slices.Contains(nodes, n) })
			im.lost(clone.line, "append those nodes to the group's 'nodes', which also allows promotion there",
				"%s no longer has a replica on %s, where it was not allowed to be promoted, because replicas run only "+
					"on the nodes of group %s",
				printable(clone.id), convert.JoinAnd(nodeNames(barred)), p.unit.name)
		}
	}
}

// usesDRBD reports whether a primitive makes DRBD primary, as an agent or as Heartbeat's script.
func (r *resource) usesDRBD() bool { return r.isDRBD() || r.agent == "drbddisk" }

// followsPrimary reports whether a colocation, or another one of the same two resources, is about a promoted instance.
func (im *importer) followsPrimary(r *relation) bool {
	return r.source == nil || slices.ContainsFunc(im.relations, func(o *relation) bool {
		return o.kind == relWith && o.promoted && o.a.root() == r.a.root() && o.b.root() == r.b.root()
	})
}

// cloneVerdict says whether a relation holds between two primitives of which one at least is a clone.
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
