package machine

import (
	"errors"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// closable is a fakeResource that keeps something open.
type closable struct {
	fakeResource
	closed int
}

func (c *closable) Close() error { c.closed++; return nil }

// TestRemovedResourceIsForgotten: but not before it has left the cluster file and has stopped.
func TestRemovedResourceIsForgotten(t *testing.T) {
	s := newTroupe(t)
	const id = "filesystem:/webdata"
	disk := &closable{}
	s.node.m[id].resource = disk
	run := func(op resources.Op) {
		req := resources.Request{Group: "web", Resource: id, Op: op, Right: resources.RightOwner}
		if _, err := s.node.RunResource(t.Context(), s.conf[id], req, nil); !errors.Is(err, disk.err) {
			t.Fatal(err)
		}
	}
	kept := func(when string) {
		t.Helper()
		if s.node.forgetRemoved(); s.node.m[id] == nil || disk.closed != 0 {
			t.Fatalf("it was forgotten %s", when)
		}
	}
	s.state.Config.Groups = []state.GroupConfig{{Name: "web", Resources: []state.ResourceConfig{s.conf[id]}}}
	kept("while the cluster file has it")

	run(resources.OpStart)
	s.node.Extend(time.Minute, []ids.Group{"web"})
	s.state.Config.Groups = nil
	if kept("while it runs"); s.node.grantedUntil(s.node.m[id]) != time.Minute {
		t.Error("its grant was forgotten while it runs")
	}
	disk.err = errors.New("busy")
	run(resources.OpStop)
	kept("after a stop that failed")

	disk.err = nil
	run(resources.OpStop)
	disk.stopping = func() { kept("during a stop") }
	run(resources.OpStop)

	if s.node.forgetRemoved(); len(s.node.m) != 0 || len(s.node.grants.m) != 0 || disk.closed != 1 {
		t.Errorf("in the end: %v, grants %v, closed %d times", s.node.m, s.node.grants.m, disk.closed)
	}
}
