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
			t.Fatalf("the removed resource was dropped %s", when)
		}
	}
	s.state.Config.Groups = []state.GroupConfig{{Name: "web", Resources: []state.ResourceConfig{s.conf[id]}}}
	expectKept("while the cluster file has it")

	run(resources.OpStart)
	s.node.Extend(time.Minute, []ids.Group{"web"})
	s.state.Config.Groups = nil
	if expectKept("while it runs"); s.node.grantedUntil(s.node.instances[id]) != time.Minute {
		t.Error("the grant of the removed resource was dropped while the resource is running")
	}
	disk.err = errors.New("busy")
	run(resources.OpStop)
	expectKept("after a stop that failed")

	disk.err = nil
	run(resources.OpStop)
	disk.onStop = func() { expectKept("during a stop") }
	run(resources.OpStop)

	if s.node.forgetRemoved(); len(s.node.instances) != 0 || len(s.node.grants.expiry) != 0 || disk.closed != 1 {
		t.Errorf("after cleanup: got instances %v, grants %v, %d Close calls; want none, none and 1", s.node.instances, s.node.grants.expiry, disk.closed)
	}
}
