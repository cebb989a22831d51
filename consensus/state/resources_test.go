package state_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/consensus/state"
)

// TestFilesystemBytes checks that the encoding of a file system resource in a log entry does not change.
func TestFilesystemBytes(t *testing.T) {
	g := state.GroupConfig{Name: "web", Nodes: nil, StopTimeout: time.Second, StartTimeout: time.Second, Resources: []state.ResourceConfig{{
		ID: "filesystem:/webdata", Monitor: 5 * time.Second,
		Filesystem: &state.FilesystemResource{Mount: "/webdata", Device: "/dev/sdb5", Type: "ext3", Options: "noatime"}}}}
	e := state.Entry{At: 1700000000123, Cmd: state.ConfigSet{Config: state.Config{Cluster: "prod", Groups: []state.GroupConfig{g}}}}
	b, err := state.Encode(e)
	if err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "05_ConfigSet_filesystem", b)
	got, err := state.Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(e, got); diff != "" {
		t.Error(diff)
	}
}

// TestSameResources checks that a difference in any parameter makes two resources unequal.
func TestSameResources(t *testing.T) {
	a := state.ResourceConfig{ID: "filesystem:/webdata", Filesystem: &state.FilesystemResource{Mount: "/webdata", Device: "/dev/sdb5", Type: "ext3"}}
	if a.Kind() != "filesystem" || !a.NeedsDrain() {
		t.Errorf("Kind() = %s, NeedsDrain() = %v; want filesystem and true, because a failed node's writes may still reach the disk", a.Kind(), a.NeedsDrain())
	}
	list := func(r state.ResourceConfig) []state.ResourceConfig { return []state.ResourceConfig{r} }
	again := a
	again.Filesystem = &state.FilesystemResource{Mount: "/webdata", Device: "/dev/sdb5", Type: "ext3"}
	if !state.SameResources(list(a), list(again)) {
		t.Error("SameResources = false for identical resources")
	}
	for name, change := range map[string]func(*state.ResourceConfig){
		"device":  func(r *state.ResourceConfig) { r.Filesystem.Device = "/dev/sdc5" },
		"type":    func(r *state.ResourceConfig) { r.Filesystem.Type = "ext4" },
		"options": func(r *state.ResourceConfig) { r.Filesystem.Options = "ro" },
		"kind":    func(r *state.ResourceConfig) { r.Filesystem = nil },
		"monitor": func(r *state.ResourceConfig) { r.Monitor = 7 },
	} {
		b := a
		fs := *a.Filesystem
		b.Filesystem = &fs
		change(&b)
		if state.SameResources(list(a), list(b)) {
			t.Errorf("SameResources = true for resources that differ in %s", name)
		}
	}
}

// TestUntouched checks that a list which an entry does not change is shared with the previous state, as
// Untouched reports.
func TestUntouched(t *testing.T) {
	s := sampleState(t)
	next, r := state.Apply(s, s.Index+1, state.Entry{Cmd: state.NodeMode{Node: "n1", Standby: true, Operator: "ann"}})
	if !r.OK() || state.Untouched(s.Nodes, next.Nodes) || !state.Untouched(s.Groups, next.Groups) {
		t.Errorf("refusal = %v, nodes untouched = %v, groups untouched = %v; want no refusal, false, true", r.Refused, state.Untouched(s.Nodes, next.Nodes),
			state.Untouched(s.Groups, next.Groups))
	}
}
