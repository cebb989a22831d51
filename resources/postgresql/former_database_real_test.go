//go:build integration && slow

package postgresql

import (
	"errors"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// forgetResource makes the Raft log forget the resource, as its removal or a rebuilt cluster does.
func (p *testPair) forgetResource() {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := &p.view
	v.Owner, v.Founded, v.Version, v.Stop = "", false, 0, state.Position{}
	for i := range v.Nodes {
		v.Nodes[i].Complete, v.Nodes[i].Copy = false, state.Copy{}
	}
}

// TestNoImplicitEmptyDatabase points a running database at another directory, and then adds it again after its data has vanished.
func TestNoImplicitEmptyDatabase(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	a, b := p.a, p.b
	moved := a.db.diskState
	moved.DataDir = "/var/lib/postgresql/elsewhere"
	moved.control = controlData{}
	if o := newDatabase(moved, nil).Examine(p.ctx()); o == nil || !o.Unsafe || !strings.Contains(o.Text, "data_dir: "+a.db.dataDir) {
		p.Errorf("a wrong data_dir has the obstacle %+v", o)
	}
	if _, _, err := a.db.Answer(p.ctx(), "", []string{RequestAllowEmpty}); err == nil {
		p.Error("an empty database is allowed in place of a running one")
	}

	p.must(errors.Join(a.db.Stop(p.ctx()), b.db.Halt(p.ctx())))
	p.sh("for n in a b; do pg_dropcluster $V $n; rm -rf /etc/postgresql/$V/$n; done")
	p.forgetResource()
	isHeld := func(c resources.ReplicaStatus) bool {
		return c.Origin == "" && strings.Contains(c.Why, "picket has run")
	}
	for _, m := range []*testNode{b, a, b, a} {
		if c := m.tend(); !isHeld(c) {
			p.Fatalf("%s reports %+v", m.name, c)
		}
	}
	allow := func(m *testNode) {
		_, _, err := m.db.Answer(p.ctx(), "", []string{RequestAllowEmpty})
		p.must(err)
	}
	if allow(a); a.tend().Origin != "" || !a.db.lacksCluster() {
		p.Fatal("the first node has ignored the evidence of the second")
	}
	allow(b)
	p.tendUntil("a offers an empty database", func() bool { return a.View().Node("a").Copy.Origin != "" })
}
