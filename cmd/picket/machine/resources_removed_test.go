package machine

import (
	"errors"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// closableResource is a fakeResource that counts the calls of Close.
type closableResource struct {
	fakeResource
	closed int
}

func (c *closableResource) Close() error { c.closed++; return nil }

// TestRemovedResourceIsForgotten checks that a resource is forgotten only after it has been removed from the
// cluster configuration and has stopped.
func TestRemovedResourceIsForgotten(t *testing.T) {
	s := newResourcesTest(t)
	const id = "filesystem:/webdata"
	disk := &closableResource{}
	s.node.instances[id].resource = disk
	run := func(op resources.Op) {
		req := resources.Request{Group: "web", Resource: id, Op: op, Right: resources.RightOwner}
		if _, err := s.node.RunResource(t.Context(), s.conf[id], req, nil); !errors.Is(err, disk.err) {
			t.Fatal(err)
		}
	}
	expectKept := func(when string) {
		t.Helper()
		if s.node.forgetRemoved(); s.node.instances[id] == nil || disk.closed != 0 {
			t.Fatalf("it was forgotten %s", when)
		}
	}
	s.state.Config.Groups = []state.GroupConfig{{Name: "web", Resources: []state.ResourceConfig{s.conf[id]}}}
	expectKept("while the cluster file has it")

	run(resources.OpStart)
	s.node.Extend(time.Minute, []ids.Group{"web"})
	s.state.Config.Groups = nil
	if expectKept("while it runs"); s.node.grantedUntil(s.node.instances[id]) != time.Minute {
		t.Error("its grant was forgotten while it runs")
	}
	disk.err = errors.New("busy")
	run(resources.OpStop)
	expectKept("after a stop that failed")

	disk.err = nil
	run(resources.OpStop)
	disk.onStop = func() { expectKept("during a stop") }
	run(resources.OpStop)

	if s.node.forgetRemoved(); len(s.node.instances) != 0 || len(s.node.grants.expiry) != 0 || disk.closed != 1 {
		t.Errorf("in the end: %v, grants %v, closed %d times", s.node.instances, s.node.grants.expiry, disk.closed)
	}
}
