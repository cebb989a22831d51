package pacemaker

import (
	"cmp"
	"path"
	"regexp"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// promotes reports whether one instance of a primitive is promoted.
func (r *resource) promotes() bool { return r.top().promotable() }

// replicates reports whether a primitive keeps copies of data on several nodes. A bundle does not say so of its own.
func (r *resource) replicates() bool {
	return r.promotes() || r.is("drbd", "galera", "rabbitmq-cluster") || r.top().kind == "bundle" && r.is("redis", "ovndb-servers")
}

// agentsNote matches the attributes in which agents keep the state of a replication. Their values are of one moment.
var agentsNote = regexp.MustCompile(`^(master-|hana[_-]|lpa_)|(-data-status|[_-]REPL[_-]INFO|_mysql_master_IP)$`)

// debianData matches the directory in which pg_createcluster puts the data of VERSION/NAME, from version 13 on.
var debianData = regexp.MustCompile(`^/var/lib/postgresql/((?:1[3-9]|[2-9]\d)/\w[\w.-]*)$`)

// postgresql makes picket's own resource of a database that replicates. It is not ok where that has to stay with its agent.
func (im *importer) postgresql(r *resource) (convert.Resource, bool) {
	m := debianData.FindStringSubmatch(path.Clean(r.params.get("datadir", "pgdata")))
	if m == nil {
		im.mapped(r.line, "", "%s keeps its resource agent, because picket's built-in PostgreSQL support requires the "+
			"Debian packages of version 13 or later, with data in /var/lib/postgresql/VERSION/NAME", show(r.id))
		return convert.Resource{}, false
	}
	r.params.take("datadir", "pgdata")
	if mode := r.params.takeIf(oneOf("sync", "async"), "rep_mode"); mode != "sync" {
		was := "replicated asynchronously, so a failover could lose recent commits"
		if mode == "" {
			was = "relied on postgresql.conf to decide whether a commit waits for a standby"
		}
		im.todo(r.line, "if commits must not wait, set the acceptable data loss, for example 'max_loss: 16MB'",
			"%s %s; under picket, every commit waits for the standbys and no commit is lost ('max_loss: 0')", show(r.id), was)
	}
	im.drop(r.params, "picket manages the database and its replication itself, using the files in /etc/postgresql/"+m[1])
	return convert.Promoted("postgresql", m[1]), true
}

// accountForCopies compares the nodes that have a copy of a resource with those that had an instance.
func (im *importer) accountForCopies() {
	for _, p := range im.primitives {
		if p.unit == nil || p.state == stopped {
			continue
		}
		if p.is("Filesystem") && convert.IsDRBDDevice(p.params.get("device")) && !slices.ContainsFunc(im.primitives, (*resource).usesDRBD) {
			im.NoteUnmanagedDRBD("", p.line, p.params.get("device"))
		}
		if !p.promotes() && p.fate != everywhere {
			continue
		}
		clone, nodes := p.top(), im.owners(p.unit)
		switch most := score(cmp.Or(clone.meta.get("clone-max"), "inf")); {
		case len(nodes) > most:
			im.todo(clone.line, "remove the nodes that should not run an instance from 'nodes'",
				"%s had %d instances, but now has one on each of the %d nodes of group %s",
				show(clone.id), most, len(nodes), p.unit.name)
		case p.promotes() && len(nodes) < min(most, len(p.copies)):
			barred := slices.DeleteFunc(slices.Clone(p.copies), func(n *node) bool { return slices.Contains(nodes, n) })
			im.lost(clone.line, "append those nodes to the group's 'nodes', which also allows promotion there",
				"%s no longer has a replica on %s, where it was not allowed to be promoted, because replicas run only "+
					"on the nodes of group %s",
				show(clone.id), convert.JoinAnd(nodeNames(barred)), p.unit.name)
		}
	}
}

// usesDRBD reports whether a primitive makes DRBD primary, as an agent or as Heartbeat's script.
func (r *resource) usesDRBD() bool { return r.isDRBD() || r.agent == "drbddisk" }

// followsPrimary reports whether a colocation, or another one of the same two resources, is about a promoted instance.
func (im *importer) followsPrimary(r *relation) bool {
	return r.of == nil || slices.ContainsFunc(im.relations, func(o *relation) bool {
		return o.kind == with && o.promoted && o.a.top() == r.a.top() && o.b.top() == r.b.top()
	})
}

// cloneVerdict says whether a relation holds between two primitives of which one at least is a clone.
func cloneVerdict(r *relation, x, y *resource) verdict {
	a, b, u, o := show(r.a.id), show(r.b.id), x.unit, y.unit
	switch {
	case r.kind == apart && len(common(u.nodes(), o.nodes())) == 0:
		return kept("groups %s and %s have no node in common", u.name, o.name)
	case r.kind == apart:
		return r.broken("give their groups different 'nodes'", "%s and %s can run on the same node", a, b)
	case u == o && (r.kind == with || slices.Index(u.members, y) < slices.Index(u.members, x)):
		return kept("enforced within group %s", u.name)
	case slices.Contains(u.clones, o):
		return kept("group %s runs only on nodes where the clones of %s are healthy ('beside')", u.name, o.name)
	case o.cloned():
		return r.broken("to prevent that, restrict group "+u.name+" to the nodes of "+o.name+" and add 'beside: "+
			o.name+"'",
			"%s can start and keep running on a node where %s is not running", a, b)
	}
	return r.broken("check that it can run without that resource on every node",
		"the instances of %s run regardless of the state of %s", a, b)
}
