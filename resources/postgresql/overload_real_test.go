//go:build integration && slow

package postgresql

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestStandbyIsNotTakenForAPrimary checks a server that has become a standby since its control data was read.
func TestStandbyIsNotTakenForAPrimary(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	p.must(p.a.db.load(p.ctx()))
	p.b.db.control = p.a.db.control
	if !p.a.db.isRunningPrimary() {
		t.Error("the primary does not count as a primary")
	}
	if p.b.db.isRunningPrimary() {
		t.Error("the standby counts as a primary")
	}
}

// TestCreationOutlastsItsStep checks that a cluster is completed although the step that creates it has timed out.
func TestCreationOutlastsItsStep(t *testing.T) {
	p := newPair(t)
	if p == nil {
		return
	}
	p.sh("rm -r /etc/postgresql/$V/b /var/lib/postgresql/$V/b")
	p.must(p.b.db.load(p.ctx()))
	timedOut, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	err := p.b.db.standby.createPostgresCluster(timedOut, "5434")
	if !errors.Is(err, errStillCreating) {
		t.Fatalf("got %v, want %v", err, errStillCreating)
	}
	if got := p.b.db.Tend(timedOut, p.b.View()); got.Is != state.CopyBusy {
		t.Errorf("during the creation, the replica is %s, want %s", got.Is, state.CopyBusy)
	}
	p.b.tend()
	if p.b.db.lacksCluster() || p.b.db.localSettings["cluster_name"] == "" { // pg_createcluster adds its defaults last.
		t.Errorf("the cluster is incomplete: %v", p.b.db.localSettings)
	}
}

// TestInterruptedCreation checks that an incomplete cluster is not used, that the advice works, and that it never concerns a
// cluster with tables.
func TestInterruptedCreation(t *testing.T) {
	p := newPair(t)
	if p == nil {
		return
	}
	db := p.b.db
	isRefused := func() bool { return strings.Contains(db.Tend(p.ctx(), p.b.View()).Why, errCreationInterrupted.Error()) }
	p.must(os.WriteFile(db.creationFile(), nil, 0o600))
	for _, damage := range []string{"true", "sed -i /data_directory/d /etc/postgresql/$V/b/postgresql.conf", "rm -r /etc/postgresql/$V/b/*"} {
		p.sh(damage)
		if !isRefused() {
			t.Errorf("after %q, the incomplete cluster is not reported", damage)
		}
	}
	p.sh("rm -r /var/lib/postgresql/$V/b/*")
	if isRefused() {
		t.Error("the deleted cluster is still reported")
	}
	p.must(db.standby.createPostgresCluster(p.ctx(), "5434"))
	if isRefused() || db.lacksCluster() {
		t.Error("the cluster was not created again")
	}
	p.must(os.WriteFile(db.creationFile(), nil, 0o600))
	p.sh("touch /var/lib/postgresql/$V/b/base/1/16384")
	if isRefused() {
		t.Error("the advice is to delete a cluster that has a table")
	}
}

// TestMaintenanceBeginsDuringStep checks that a step which began before maintenance mode does not start a stopped standby.
func TestMaintenanceBeginsDuringStep(t *testing.T) {
	p := newRunningPair(t, 0)
	if p == nil {
		return
	}
	p.must(p.b.db.Halt(p.ctx()))
	before := p.b.View()
	for _, passive := range []bool{true, false} {
		p.mu.Lock()
		p.view.Passive = passive
		p.mu.Unlock()
		status := p.b.db.Tend(p.ctx(), before)
		if passive { // It may also begin after the health check.
			status = p.b.db.standby.tendStandby(p.ctx(), before, serverStatus{})
		}
		if isRunning := len(p.b.db.processes()) > 0; isRunning == passive {
			t.Errorf("maintenance mode = %v, but running = %v: %s", passive, isRunning, status.Why)
		}
	}
}
