package state

import (
	"reflect"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

type flagOptions struct {
	Path string `json:"path"`
	Wide bool   `json:"wide,omitempty"`
}

func otherResource(o flagOptions, claims ...Claim) ResourceConfig {
	x := NewOther("flag", o)
	x.Claims = claims
	return ResourceConfig{ID: "flag:/run/a", Other: x}
}

// TestOther checks that the state machine handles a resource of an unknown type by its generic fields, and
// preserves its options.
func TestOther(t *testing.T) {
	r := otherResource(flagOptions{Path: "/run/<a>"}, Claim{What: devicePrefix + "/dev/sdb"})
	if !reflect.DeepEqual(r.Claims(), []Claim{{What: "flag:/run/a"}, {What: "device /dev/sdb"}}) || r.Kind() != "flag" {
		t.Errorf("%s uses %v", r.Kind(), r.Claims())
	}
	disk := ResourceConfig{ID: "filesystem:/x", Filesystem: &FilesystemResource{Device: "/dev/sdb"}}
	if ConflictingClaim(&r, &disk) != "device /dev/sdb" || !r.NeedsDrain() {
		t.Error("the resource does not conflict with a file system on its device, or does not need a drain")
	}
	if got := describeResourceChanges([]ResourceConfig{r}, []ResourceConfig{otherResource(flagOptions{"/run/b", true})}); got !=
		"flag:/run/a changes (path, wide)" {
		t.Error(got)
	}
	timing, err := Profile("fast")
	if err != nil {
		t.Fatal(err)
	}
	c := Config{Cluster: "demo", Timing: timing, Nodes: []NodeConfig{{Name: "n1"}}, Groups: []GroupConfig{{Name: "web",
		Nodes: []ids.Node{"n1"}, Resources: []ResourceConfig{r}, StartTimeout: time.Second, StopTimeout: time.Second}}}
	entry, err := Encode(Entry{Cmd: ConfigSet{Config: c}})
	if err != nil {
		t.Fatal(err)
	}
	e, err := Decode(entry)
	if err != nil {
		t.Fatal(err)
	}
	if _, res := Apply(State{Format: 6}, 1, e); res.OK() {
		t.Error("the configuration was accepted in format 6, although a node may be unable to read it")
	}
	s, res := Apply(State{Format: 7}, 1, e)
	if !res.OK() {
		t.Fatal(res.Refused)
	}
	snapshot, err := EncodeState(s)
	if err != nil {
		t.Fatal(err)
	}
	if s, err = DecodeState(snapshot); err != nil {
		t.Fatal(err)
	}
	back := s.Config.Groups[0].Resources[0]
	var o flagOptions
	if err := back.Other.DecodeOptions(&o); err != nil || o.Path != "/run/<a>" || !SameParameters(r, back) {
		t.Errorf("%+v, %v", o, err)
	}
	s.Format--
	if len(Check(s)) == 0 {
		t.Error("Check accepted a state with data that requires a later format")
	}
}

// TestOtherDevice checks the type, trust, comparison and required format of a fence device of an unknown type.
func TestOtherDevice(t *testing.T) {
	a := FenceDevice{ID: "pdu-1", Level: 1, Other: NewOther("pdu", flagOptions{Path: "7"})}
	b := FenceDevice{ID: "pdu-2", Level: 2, Other: NewOther("pdu", flagOptions{Path: "7"})}
	if a.Kind() != "pdu" || a.Trusted() || !a.SameOptions(b) || a.OptionsKey() != b.OptionsKey() {
		t.Errorf("%s, and %s", a.OptionsKey(), b.OptionsKey())
	}
	b.Other.Trusted = true
	if !b.Trusted() || a.SameOptions(b) || (FenceDevice{}).SameOptions(FenceDevice{}) {
		t.Error("Trusted or SameOptions ignores the trusted flag, or two empty devices have the same options")
	}
	if f, what := RequiredFormat(&Config{Nodes: []NodeConfig{{Name: "n1", Fence: []FenceDevice{a}}}}); f != 7 ||
		what != "pdu" {
		t.Errorf("RequiredFormat = %d, %q; want 7, \"pdu\"", f, what)
	}
}
