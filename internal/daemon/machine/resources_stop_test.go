package machine

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// occupiedResource is a fakeResource whose place is occupied by a foreign object. It records how it is stopped.
type occupiedResource struct {
	fakeResource
	others string
	stops  []string
}

func (w *occupiedResource) Stop(context.Context) error { w.stops = append(w.stops, "all"); return nil }
func (w *occupiedResource) StopOwn(_ context.Context, listed bool) error {
	w.stops = append(w.stops, map[bool]string{true: "given", false: "proven"}[listed])
	return nil
}
func (w *occupiedResource) Others(context.Context, bool) string { return w.others }

// TestStopRights checks that a node's StopRight determines what a stop may take down. An object that the stop
// leaves alone is reported once, and is listed until it disappears or the resource starts.
func TestStopRights(t *testing.T) {
	s := newResourcesTest(t)
	disk, program := ids.Resource("filesystem:/webdata"), ids.Resource("script:x")
	w, p := &occupiedResource{fakeResource: fakeResource{description: "file system /webdata"}, others: "/dev/vdb (ext4) is mounted on /webdata"}, &fakeResource{description: "script x"}
	stops := 0
	p.onStop = func() { stops++ }
	s.node.instances[disk].resource = w
	s.conf[program] = state.ResourceConfig{ID: program, Script: &state.ScriptResource{Path: "/x"}}
	s.node.instances[program] = &instance{config: s.conf[program], resource: p}
	s.state.Config.Groups = []state.GroupConfig{{Name: "web", Resources: []state.ResourceConfig{s.conf[disk], s.conf[program]}}}
	stop := func(id ids.Resource, right resources.StopRight) {
		req := resources.Request{Group: "web", Resource: id, Op: resources.OpStop, Right: right}
		if _, err := s.node.RunResource(t.Context(), s.conf[id], req, nil); err != nil {
			t.Fatal(err)
		}
	}
	codes := func() (out []reason.Code) {
		s.node.instances[disk].occupant.checkedAt = time.Time{}
		for _, why := range s.node.PlacesTaken() {
			out = append(out, why.Code)
		}
		return out
	}
	for _, right := range []resources.StopRight{resources.RightUnlisted, resources.RightListed, resources.RightOwner} {
		stop(disk, right)
		stop(program, right)
	}
	if d := cmp.Diff([]string{"proven", "given", "all"}, w.stops); d != "" || stops != 2 {
		t.Errorf("the script was stopped %d times, want 2; disk stops (-want +got): %s", stops, d)
	}
	const left = "on node1, /dev/vdb (ext4) is mounted on /webdata: this does not belong to group web, so picket leaves it alone"
	if heard := s.newEventTexts(); len(slices.DeleteFunc(heard, func(x string) bool { return x != left })) != 1 {
		t.Errorf("told: %q", heard)
	}
	if got := codes(); !slices.Equal(got, []reason.Code{reason.NotOfGroup}) {
		t.Error(got)
	}
	s.state.Config.Groups[0].Nodes = []ids.Node{"node1"}
	if got := codes(); !slices.Equal(got, []reason.Code{reason.PlaceTaken}) {
		t.Error(got)
	}
	w.others = ""
	if got := codes(); len(got) != 0 {
		t.Errorf("the foreign mount is gone: got reason codes %v, want none", got)
	}
	w.others = "again"
	stop(disk, resources.RightOwner)
	start := resources.Request{Group: "web", Resource: disk, Op: resources.OpStart}
	if _, err := s.node.RunResource(t.Context(), s.conf[disk], start, nil); err != nil || len(codes()) != 0 {
		t.Errorf("starting the disk: got error %v, reason codes %v; want neither", err, codes())
	}
}
