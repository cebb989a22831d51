package examine

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/resources/reservation"
)

const (
	wholeDisk     = "{disk: /dev/disk/by-id/wwn-1}"
	reservedMount = "{filesystem: /srv/db, device: /dev/disk/by-id/wwn-1, type: ext4, reserve: true}"
	withExpiry    = "proof: expiry, "
)

// diskCluster is the Examiner of node1, whose disks appear as seen.
type diskCluster struct {
	*Examiner
	log   *clustertest.Cluster
	file  config.Cluster
	seen  []reservation.Observation
	err   error
	tests int
}

func newDiskCluster(t *testing.T, proof, resource string) *diskCluster {
	t.Helper()
	file, err := config.ParseCluster("c.yaml", []byte("cluster: demo\nnodes: {node1: {}, node2: {}, node3: {}}\n"+
		"groups: {db: {nodes: [node1, node2], "+proof+"resources: ["+resource+"]}}\n"))
	if err != nil {
		t.Fatal(err)
	}
	c := &diskCluster{log: &clustertest.Cluster{Name: "node1"}, file: file}
	c.Examiner = NewExaminer(ExaminerOptions{
		Cluster:   c.log,
		Resources: &mountedAtBoot{},
		TryDisk: func(context.Context, string, reservation.TrialStep) (reservation.Observation, error) {
			return c.seen[0], c.err
		},
		ObserveDisks: func(context.Context, string) ([]reservation.Observation, error) {
			c.tests++
			return c.seen, c.err
		},
		Observer: clustertest.ObserverFunc(func(context.Context) (core.View, error) { return core.View{}, nil }),
		Post:     func(core.Event) {},
		Log:      slog.New(slog.DiscardHandler),
	}, cluster.CallMux{})
	c.setOwner("node2", state.PhaseStarted)
	return c
}

func (c *diskCluster) setOwner(owner ids.Node, phase state.Phase) {
	c.log.SetState(state.State{
		Format: state.Format,
		Config: c.file.Config,
		Nodes:  []state.Node{{Name: "node1", Role: state.Member}},
		Groups: []state.Group{{Name: "db", Epoch: 5, Phase: phase, Owner: ids.Incarnation{Node: owner}, Held: c.file.Config.Groups[0].Resources}},
	})
}

// dangerAfter returns the text of RESOURCE_UNSAFE after the given number of periodic examinations, or "".
func (c *diskCluster) dangerAfter(t *testing.T, examinations int) (text string) {
	for range examinations {
		c.FindStartBlockers(t.Context())
	}
	for _, x := range c.Conditions() {
		if x.Reason.Code == reason.ResourceUnsafe {
			text += x.Reason.Text()
		}
	}
	return text
}

var (
	rejecting  = reservation.Observation{Holder: reservation.KeyOf(5), Access: reservation.AccessRejected}
	untestable = reservation.Observation{Holder: reservation.KeyOf(5)}
)

// TestActiveDiskMustRejectNode checks that a disk is reported until it has rejected the node, even if that node takes the group over.
func TestActiveDiskMustRejectNode(t *testing.T) {
	for _, resource := range []string{wholeDisk, reservedMount} {
		for _, x := range []struct {
			seen reservation.Observation
			err  error
			want string
		}{
			{reservation.Observation{Free: true}, nil, "does not show the active node's reservation"},
			{reservation.Observation{Holder: rejecting.Holder, Access: reservation.AccessUnenforced}, nil, "accepts writes"},
			{reservation.Observation{Holder: rejecting.Holder, Access: reservation.AccessRegistered}, nil, "accepts writes"},
			{untestable, nil, "no harmless test"},
			{rejecting, errors.New("timeout"), "the test failed (timeout)"},
		} {
			c := newDiskCluster(t, withExpiry, resource)
			c.seen, c.err = []reservation.Observation{rejecting, x.seen}, x.err
			if got := c.dangerAfter(t, 1); got != "" {
				t.Errorf("%s: a single failure gives %q", resource, got)
			}
			second := c.dangerAfter(t, 1)
			c.setOwner("node1", state.PhaseStarted)
			if asOwner := c.dangerAfter(t, 1); !strings.Contains(second, x.want) || asOwner != second {
				t.Errorf("%s: got %q, and %q as the owner, want %q", resource, second, asOwner, x.want)
			}
			c.setOwner("node2", state.PhaseStarted)
			c.seen, c.err, c.tests = []reservation.Observation{rejecting, rejecting}, nil, 0
			if got := c.dangerAfter(t, 3); got != "" || c.tests != 1 {
				t.Errorf("%s: after the repair, %d tests give %q", resource, c.tests, got)
			}
		}
	}
}

// TestActiveDiskIsTestedAgain checks that a disk is reported if it stops rejecting the node, but not if it merely fails to respond.
func TestActiveDiskIsTestedAgain(t *testing.T) {
	c := newDiskCluster(t, withExpiry, wholeDisk)
	c.seen = []reservation.Observation{rejecting}
	c.dangerAfter(t, 1)
	c.err = errors.New("timeout")
	if got := c.dangerAfter(t, 3*(diskTestRest+1)); got != "" || c.tests != 4 {
		t.Errorf("%d tests of a silent disk give %q", c.tests, got)
	}
	c.seen, c.err = []reservation.Observation{{Holder: rejecting.Holder, Access: reservation.AccessRegistered}}, nil
	if got := c.dangerAfter(t, diskTestRest+2); !strings.Contains(got, "different hosts") {
		t.Errorf("a disk that now takes this node for the active one gives %q", got)
	}
}

// TestActiveDiskTestNeedsReservation checks that no disk is tested unless a failover relies on it and another node is known to hold it.
func TestActiveDiskTestNeedsReservation(t *testing.T) {
	for _, x := range []struct {
		proof string
		owner ids.Node
		phase state.Phase
	}{{"", "node2", state.PhaseStarted}, {withExpiry, "node1", state.PhaseStarted}, {withExpiry, "node2", state.PhaseGranted}} {
		c := newDiskCluster(t, x.proof, wholeDisk)
		c.seen = []reservation.Observation{{Free: true}}
		c.setOwner(x.owner, x.phase)
		if got := c.dangerAfter(t, 3); got != "" || c.tests > 0 {
			t.Errorf("%+v: %d tests give %q", x, c.tests, got)
		}
	}

	c := newDiskCluster(t, withExpiry, wholeDisk)
	c.seen = []reservation.Observation{untestable}
	before := c.dangerAfter(t, 2)
	c.file = newDiskCluster(t, "", wholeDisk).file
	c.setOwner("node2", state.PhaseStarted)
	if after := c.dangerAfter(t, 0); before == "" || after != "" {
		t.Errorf("got %q with 'proof', and %q without", before, after)
	}
}

// TestApplyWithUnverifiedDisk checks that an absent node is no reason for a refusal, but that a new disk that no test can verify is.
func TestApplyWithUnverifiedDisk(t *testing.T) {
	for _, x := range []struct {
		proof     string
		seen      reservation.Observation
		isRefused bool
	}{{withExpiry, rejecting, false}, {withExpiry, untestable, true}, {"", untestable, false}} {
		c := newDiskCluster(t, x.proof, wholeDisk)
		c.seen = []reservation.Observation{x.seen}
		empty := state.State{Format: state.Format, Nodes: c.State().Nodes}
		c.log.SetState(empty)
		var a control.Answer
		_, err := c.ExamineConfig(t.Context(), &c.file, empty, control.Operation{}, &a)
		if x.isRefused {
			clustertest.RequireError(t, err, "cannot verify that /dev/disk/by-id/wwn-1 enforces reservations")
		} else if err != nil || !strings.Contains(strings.Join(a.Notes, "\n"), "has not verified") {
			t.Errorf("%+v: got %v and the notes %q", x, err, a.Notes)
		}
	}
}
