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
		im.mapped(r.line, "", "%s stays with its agent: picket itself runs the clusters of Debian's packages from version 13 on, "+
			"with their data in /var/lib/postgresql/VERSION/NAME", show(r.id))
		return convert.Resource{}, false
	}
	if mode := r.params.get("rep_mode"); mode != "sync" {
		was := "replicated asynchronously, so that a takeover lost what was on its way"
		if mode == "" {
			was = "left it to postgresql.conf whether a commit waits for a standby"
		}
		im.todo(r.line, "where commits must not wait, write what a takeover may lose, such as 'max_loss: 16MB'",
			"%s %s: here every commit waits for the standbys, and none is lost ('max_loss: 0')", show(r.id), was)
	}
	im.dropOthers(r, "picket runs the database and its replication itself, by /etc/postgresql/"+m[1], "datadir", "pgdata", "rep_mode")
	return convert.Promoted("postgresql", m[1]), true
}

// accountForCopies compares the nodes that have a copy of a resource with those that had an instance.
func (im *importer) accountForCopies() {
	for _, p := range im.primitives {
		if p.unit == nil || p.state == stopped {
			continue
		}
		if p.is("Filesystem") && convert.OnDRBD(p.params.get("device")) && !slices.ContainsFunc(im.primitives, (*resource).usesDRBD) {
			im.Unpromoted("", p.line, p.params.get("device"))
		}
		if !p.promotes() && p.fate != everywhere {
			continue
		}
		clone, nodes := p.top(), im.owners(p.unit)
		switch most := score(cmp.Or(clone.meta.get("clone-max"), "inf")); {
		case len(nodes) > most:
			im.todo(clone.line, "take those out of 'nodes' that are to have none",
				"%s had %d instances, and has a copy on each of the %d nodes of group %s", show(clone.id), most, len(nodes), p.unit.name)
		case p.promotes() && len(nodes) < min(most, len(p.copies)):
			barred := slices.DeleteFunc(slices.Clone(p.copies), func(n *node) bool { return slices.Contains(nodes, n) })
			im.lost(clone.line, "add that at the end of its 'nodes': it may then be promoted there",
				"%s has no copy on %s, where it was not to be promoted: copies are on the nodes of group %s",
				show(clone.id), convert.List(nodeNames(barred)), p.unit.name)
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
		return r.broken("give their groups different 'nodes'", "%s and %s may run on one node", a, b)
	case u == o && (r.kind == with || slices.Index(u.members, y) < slices.Index(u.members, x)):
		return kept("kept within group %s", u.name)
	case slices.Contains(u.clones, o):
		return kept("group %s runs only where the clones of %s are well ('beside')", u.name, o.name)
	case o.cloned():
		return r.broken("if that must not be, give group "+u.name+" no nodes but those of "+o.name+", and 'beside: "+o.name+"'",
			"%s starts and stays where %s does not run", a, b)
	}
	return r.broken("see that it does without, on every node", "the copies of %s run whatever %s does", a, b)
}
