//go:build integration && slow

package postgresql

import (
	"crypto/rand"
	"testing"

	"github.com/picket-ha/picket/resources/process"
)

// TestExamineFindsAnEscapedPrimary checks that a primary outside picket's cgroup is an obstacle until it has been restarted.
func TestExamineFindsAnEscapedPrimary(t *testing.T) {
	p := newRunningPair(t, 0) // Its supervisor uses no cgroups.
	if p == nil {
		return
	}
	db := p.a.db
	supervisor, err := process.NewSupervisor(process.Options{Dir: t.TempDir(), Space: "confined" + rand.Text()})
	p.must(err)
	defer supervisor.Close()
	p.must(supervisor.CheckCgroups())
	db.node.Programs = func() (*process.Supervisor, error) { return supervisor, nil }
	escapes := func() bool { o := db.Examine(p.ctx()); return o != nil && o.Escapes }
	if escapes() {
		t.Error("a server that needs no coverage is an obstacle")
	}
	db.hasServiceDeadline, db.needsCoverage = true, true
	if !escapes() {
		t.Error("the escape was not found")
	}
	p.must(db.Stop(p.ctx()))
	p.a.promote()
	if escapes() {
		t.Error("the restarted server still escapes")
	}
	p.must(db.Stop(p.ctx()))
}
