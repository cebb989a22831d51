package operate

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/cluster/clustertest"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const examinedText = `cluster: demo
nodes:
  node1: {fence: [{ipmitool: -I lanplus -H 10.0.0.1 -U a -f /etc/picket/node1.bmc}]}
  node2: {fence: [{ipmitool: -I lanplus -H 10.0.0.2 -U a -f /etc/picket/node2.bmc}]}
groups:
  web:
    nodes: [node1, node2]
    resources:
      - {ip: 10.9.9.9/24, interface: eth7}
      - {script: /etc/picket/scripts/web}
  data:
    nodes: [node1, node2]
    resources:
      - {filesystem: /data, device: /dev/sdx, type: ext4}
      - {script: /etc/picket/scripts/db}
`

const (
	webIP, webScript  = ids.Resource("ip:10.9.9.9"), ids.Resource("script:/etc/picket/scripts/web")
	dataFS, dataUsing = ids.Resource("filesystem:/data"), ids.Resource("script:/etc/picket/scripts/db")
)

// Each finding is one line with its place in the file. A file is refused only for a group that no node can run.
func TestJudge(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(examinedText))
	if err != nil {
		t.Fatal(err)
	}
	nic := resources.Obstacle{Text: "eth7 does not exist on this node: correct it", Sure: true, Absent: true}
	disk := resources.Obstacle{Text: "device /dev/sdx does not exist on this node", Sure: true, Absent: true, Shared: true}
	mode := resources.Obstacle{Text: "web is not executable: chmod +x web", Sure: true}
	word := resources.Obstacle{Text: "db says: status 5", Absent: true}
	type says = map[ids.Resource]resources.Obstacle
	for name, x := range map[string]struct {
		one, two        says
		silent          map[ids.Node]string
		old             bool // the file is in force
		warnings, notes []string
		impossible      string
	}{
		"all well": {},
		"a NIC on one node": {
			two:      says{webIP: nic},
			warnings: []string{"c.yaml:9:9: on node2: eth7 does not exist: correct it; group web cannot start there"},
		},
		"a NIC on no node": {
			one:        says{webIP: nic},
			two:        says{webIP: nic},
			warnings:   []string{"c.yaml:9:9: on node1, node2: eth7"},
			impossible: "no node can run group web: c.yaml:9:9: on node1, node2: eth7 does not exist",
		},
		"each lacks another": {
			one:        says{webIP: nic},
			two:        says{webScript: mode},
			warnings:   []string{"on node1: eth7", "c.yaml:10:9: on node2: web is not executable"},
			impossible: "group web: c.yaml:9:9: on node1",
		},
		"in force already": {
			old:      true,
			one:      says{webIP: nic},
			two:      says{webIP: nic},
			warnings: []string{"on node1, node2: eth7"},
		},
		"a disk of one node": {
			two:   says{dataFS: disk},
			notes: []string{"c.yaml:14:9: on node2: device /dev/sdx does not exist; group data cannot start there until this is resolved"},
		},
		"a disk of nobody": {
			one:        says{dataFS: disk},
			two:        says{dataFS: disk},
			warnings:   []string{"on node1, node2: device /dev/sdx"},
			impossible: "group data",
		},
		"a program on a disk": {one: says{dataUsing: word}, two: says{dataUsing: word}},
		"it works": {
			one:      says{webScript: {Text: "its status tells nothing", Works: true}},
			warnings: []string{"c.yaml:10:9: on node1: its status tells nothing"},
		},
		"one did not answer": {
			one:      says{webIP: nic},
			silent:   map[ids.Node]string{"node2": "it runs an older picket"},
			warnings: []string{"on node1: eth7"},
			notes:    []string{"node2 was not checked for missing requirements or already running resources: it runs an older picket"},
		},
		"a program's own word": {
			one:      says{webScript: {Text: "web says: status 5"}},
			two:      says{webScript: {Text: "web says: status 5"}},
			warnings: []string{"on node1, node2: web says: status 5; group web might fail to start there"},
		},
	} {
		e := nodeAnswers{
			answers: map[ids.Node]answer{"node1": {Resources: x.one}, "node2": {Resources: x.two}},
			silent:  x.silent,
		}
		for n := range x.silent {
			delete(e.answers, n)
		}
		old := state.Config{}
		if x.old {
			old = c.Config
		}
		v := e.judge(c, old)
		for what, pair := range map[string][2][]string{"warnings": {v.warnings, x.warnings}, "notes": {v.notes, x.notes}} {
			if len(pair[0]) != len(pair[1]) {
				t.Errorf("%s: %s are %q", name, what, pair[0])
				continue
			}
			for i := range pair[1] {
				if !strings.Contains(pair[0][i], pair[1][i]) {
					t.Errorf("%s: %s are %q, want %q", name, what, pair[0], pair[1])
				}
			}
		}
		if got := strings.Join(v.impossible, "\n"); (got == "") != (x.impossible == "") ||
			!strings.Contains(got, x.impossible) {
			t.Errorf("%s: impossible is %q", name, got)
		}
	}
}

// Each node is asked about what it may own, and about the devices of the others. Unless all is wanted, it is
// asked only about what is new.
func TestQuestions(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(examinedText))
	if err != nil {
		t.Fatal(err)
	}
	nodes := []state.Node{
		{Name: "node1", Role: state.Member},
		{Name: "node2", Role: state.Member},
		{Name: "witness", Role: state.Witness},
	}
	shape := func(old state.Config, all bool) map[string][]string {
		out := map[string][]string{}
		for n, q := range questions(c.Config, old, nodes, all) {
			for _, x := range q.Resources {
				out[string(n)] = append(out[string(n)], string(x.ID))
			}
			for _, f := range q.Fence {
				out[string(n)] = append(out[string(n)], f.key())
			}
		}
		return out
	}
	full := map[string][]string{
		"node1":   {string(dataFS), string(dataUsing), string(webIP), string(webScript), "node2/ipmi-1"},
		"node2":   {string(dataFS), string(dataUsing), string(webIP), string(webScript), "node1/ipmi-1"},
		"witness": {"node1/ipmi-1", "node2/ipmi-1"},
	}
	sorted := func(m map[string][]string) map[string][]string {
		for _, l := range m {
			slices.Sort(l)
		}
		return m
	}
	if d := cmp.Diff(sorted(full), sorted(shape(state.Config{}, false))); d != "" {
		t.Error("of a new file:", d)
	}
	if d := cmp.Diff(full, sorted(shape(c.Config, true))); d != "" {
		t.Error("of one in force, when all is wanted:", d)
	}
	if got := shape(c.Config, false); len(got) != 0 {
		t.Errorf("of one in force: %v", got)
	}
}

// TestSilence: a node that does not know the question says so.
func TestSilence(t *testing.T) {
	_, err := cluster.CallMux{}.Dispatch(t.Context(), "node1", callExamine, nil)
	if got := whySilent(err); !strings.Contains(got, "older version") {
		t.Errorf("%v: %s", err, got)
	}
}

// TestTwins: nodes that a reserved disk cannot tell apart are refused, all by name, if the file adds one of
// them. The nodes that had the disk before are asked, too.
func TestTwins(t *testing.T) {
	text := strings.Replace(examinedText, "type: ext4}", "type: ext4, reserve: true}", 1)
	c, err := config.ParseCluster("c.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	one := answer{Twins: map[ids.Resource]string{dataFS: "both have one name: give each its own"}}
	other := answer{Twins: map[ids.Resource]string{dataFS: "both have another name"}}
	const want = "c.yaml:14:9: on node1, node2: both have one name"
	was := state.Config{Groups: slices.Clone(c.Config.Groups)}
	for i := range was.Groups {
		was.Groups[i].Nodes = was.Groups[i].Nodes[:1]
	}
	for _, x := range []struct {
		name         string
		two          answer
		old          state.Config
		warned, hard bool
	}{
		{"twins", one, state.Config{}, true, true},
		{"node2 is new", one, was, true, true},
		{"both have it already", one, c.Config, true, false},
		{"different machines", other, state.Config{}, false, false},
		{"node2 does not know", answer{}, state.Config{}, false, false},
	} {
		v := nodeAnswers{answers: map[ids.Node]answer{"node1": one, "node2": x.two}}.judge(c, x.old)
		if warned := strings.Contains(strings.Join(v.warnings, "\n"), want); warned != x.warned {
			t.Errorf("%s: warnings %q", x.name, v.warnings)
		}
		if hard := strings.Contains(strings.Join(v.impossible, "\n"), "group data is not safe: "+want); hard != x.hard {
			t.Errorf("%s: impossible %q", x.name, v.impossible)
		}
	}
	members := []state.Node{{Name: "node1", Role: state.Member}, {Name: "node2", Role: state.Member}}
	q := questions(c.Config, was, members, false)
	if len(q["node1"].Resources) != 0 || len(q["node1"].Twins) != 1 || len(q["node2"].Twins) != 0 {
		t.Errorf("node1 had the disk before, and is asked %+v", q["node1"])
	}
}

// TestNames: there is a warning if a service of this cluster is the name server for fence devices, with the
// devices that need it.
func TestNames(t *testing.T) {
	text := strings.Replace(examinedText, "-H 10.0.0.1 ", "-H bmc1.example.net ", 1)
	c, err := config.ParseCluster("c.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	asked := map[ids.Node]question{}
	askNames(asked, c.Config, []state.Node{{Name: "node2"}})
	if got := asked["node2"].Names; !slices.Equal(got, []string{"bmc1.example.net"}) {
		t.Errorf("asked for %v", got)
	}
	says := func(server string, names ...string) string {
		a := answer{Names: names, Servers: []netip.Addr{netip.MustParseAddr(server)}}
		v := nodeAnswers{answers: map[ids.Node]answer{"node2": a}}.judge(c, state.Config{})
		return strings.Join(v.warnings, "\n")
	}
	const want = "c.yaml:9:9: on node2: this virtual IP is the DNS server, and fence devices are specified by host name (bmc1.example.net); while group web is down, picket uses their last known addresses; specify the fence devices by IP address"
	if got := says("10.9.9.9", "bmc1.example.net"); !strings.HasPrefix(got, want) {
		t.Errorf("got %q", got)
	}
	if a, b := says("10.9.9.8", "bmc1.example.net"), says("10.9.9.9"); a+b != "" {
		t.Errorf("another name server: %q; a name in /etc/hosts: %q", a, b)
	}
	c.Config.Nodes[0].Fence[0].IPMI.TrustIdentity = true
	if got := says("10.9.9.9", "bmc1.example.net"); !strings.Contains(got, "cannot be used at all: bmc1.example.net") {
		t.Errorf("got %q", got)
	}
}

// FuzzExamined: whatever a node is asked or answers, the result is only about resources and devices of the file.
func FuzzExamined(f *testing.F) {
	f.Add([]byte(
		`{"resources":{"ip:10.9.9.9":{"Text":"eth7 does not exist on this node","Sure":true,"Absent":true}},"fence":{"node2/ipmi-1":"no file"}}`,
	))
	c, err := config.ParseCluster("c.yaml", []byte(examinedText))
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var q question
		_ = json.Unmarshal(b, &q)
		for _, d := range q.Fence {
			_ = d.key()
		}
		var a answer
		if json.Unmarshal(b, &a) != nil {
			return
		}
		v := nodeAnswers{answers: map[ids.Node]answer{"node1": a, "node2": {}}}.judge(c, state.Config{})
		if len(v.impossible) > 0 {
			t.Errorf("one node alone makes it impossible: %q", v.impossible)
		}
		for _, x := range v.findings {
			if x.Node != "node1" || x.Line == 0 || x.Group == "" && x.Device == "" {
				t.Errorf("%+v", x)
			}
		}
	})
}

// without is a machine that lacks what some resources need.
type without []ids.Resource

func (w without) Examine(_ context.Context, c state.ResourceConfig) *resources.Obstacle {
	if slices.Contains(w, c.ID) {
		return &resources.Obstacle{Text: string(c.ID) + " lacks something on this node", Sure: true}
	}
	return nil
}

func (without) Twin(_ context.Context, c state.ResourceConfig) string {
	if c.Filesystem != nil && c.Filesystem.Reserve {
		return "its disk takes them for one"
	}
	return ""
}

func (without) Running(context.Context, state.ResourceConfig) (bool, error) { return false, nil }

func (without) LeastTimes(context.Context, state.ResourceConfig) (l config.RequiredTimes, ok bool) {
	return l, false
}

// TestFile: all nodes are asked. A file that no node can run is refused unless the operator forces it. A node
// that does not answer is named, and prevents nothing.
func TestFile(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(examinedText))
	if err != nil {
		t.Fatal(err)
	}
	s := state.State{Nodes: []state.Node{{Name: "node1", Role: state.Member}, {Name: "node2", Role: state.Member}}}
	look := func(context.Context) (core.View, error) { return core.View{}, nil }
	make := func(name ids.Node, has without, answer func(ids.Node, string, []byte) ([]byte, error)) (*Examiner, cluster.CallMux) {
		calls := cluster.CallMux{}
		return NewExaminer(ExaminerOptions{
			Cluster:   &clustertest.Cluster{Name: name, Answer: answer},
			Resources: has,
			Look:      look,
			Log:       slog.New(slog.DiscardHandler),
		}, calls), calls
	}
	_, other := make("node2", without{webIP}, nil)
	ask := func(_ ids.Node, method string, body []byte) ([]byte, error) {
		return other.Dispatch(t.Context(), "node1", method, body)
	}
	for _, x := range []struct {
		name         string
		lacks        without
		answer       func(ids.Node, string, []byte) ([]byte, error)
		force        bool
		refused, say string
	}{
		{"one node can", nil, ask, false, "", "on node2: " + string(webIP) + " lacks something"},
		{"no node can", without{webIP}, ask, false, "no node can run group web", ""},
		{"no node can, and it is wanted", without{webIP}, ask, true, "", "on node1, node2: "},
		{"the other is silent", without{webIP}, nil, false, "", "on node1: "},
	} {
		r, _ := make("node1", x.lacks, x.answer)
		var a control.Answer
		_, err := r.File(t.Context(), &c, s, control.Operation{Force: x.force}, &a)
		if x.refused != "" {
			clustertest.RequireError(t, err, x.refused)
			continue
		}
		if err != nil || !a.Examined || !strings.Contains(strings.Join(a.Warnings, "\n"), x.say) {
			t.Errorf("%s: %v, %+v", x.name, err, a)
		}
		if silent := strings.Contains(strings.Join(a.Notes, "\n"), "node2 was not checked"); silent != (x.answer == nil) {
			t.Errorf("%s: notes %q", x.name, a.Notes)
		}
	}
}

// TestTwinsRefused: nodes that a disk cannot tell apart are refused by an apply, and reported by doctor if they
// are in force.
func TestTwinsRefused(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(strings.Replace(examinedText, "ext4}", "ext4, reserve: true}", 1)))
	if err != nil {
		t.Fatal(err)
	}
	s := state.State{Nodes: []state.Node{{Name: "node1", Role: state.Member}, {Name: "node2", Role: state.Member}}}
	calls := cluster.CallMux{}
	host := ExaminerOptions{
		Cluster: &clustertest.Cluster{
			Name: "node1",
			Answer: func(_ ids.Node, method string, body []byte) ([]byte, error) {
				return calls.Dispatch(t.Context(), "node1", method, body)
			},
		},
		Resources: without{},
		Log:       slog.New(slog.DiscardHandler),
		Look:      func(context.Context) (core.View, error) { return core.View{}, nil },
	}
	r := NewExaminer(host, calls)
	var a control.Answer
	_, err = r.File(t.Context(), &c, s, control.Operation{}, &a)
	clustertest.RequireError(t, err, "group data is not safe: c.yaml:14:9: on node1, node2: its disk takes them for one")
	s.Config = c.Config
	want := []string{"filesystem:/data, on node1, node2: its disk takes them for one"}
	if got := r.Twins(t.Context(), s); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
	if _, err := r.File(t.Context(), &c, s, control.Operation{}, &a); err != nil {
		t.Errorf("what is in force stays acceptable: %v", err)
	}
}

// A slip in a group that is in force is refused also while a node is away: those that are here would stop it for nothing.
func TestSlipWhileANodeIsAway(t *testing.T) {
	old, err := config.ParseCluster("c.yaml", []byte(strings.Replace(examinedText, "eth7", "eth0", 1)))
	if err != nil {
		t.Fatal(err)
	}
	c, err := config.ParseCluster("c.yaml", []byte(examinedText))
	if err != nil {
		t.Fatal(err)
	}
	nic := resources.Obstacle{Text: "eth7 does not exist on this node", Sure: true, Absent: true}
	e := nodeAnswers{
		answers: map[ids.Node]answer{"node1": {Resources: map[ids.Resource]resources.Obstacle{webIP: nic}}},
		silent:  map[ids.Node]string{"node2": "it is left"},
	}
	want := "no reachable node can run group web: c.yaml:9:9: on node1: eth7 does not exist"
	if got := e.judge(c, old.Config).impossible; len(got) != 1 || got[0] != want {
		t.Errorf("impossible is %q", got)
	}
}

// What is missing is told whatever starts before it. It refuses the file unless one of those may bring it.
func TestWhatMayBeBrought(t *testing.T) {
	const (
		address = "{ip: 10.9.9.8/24, interface: eth0}"
		unit    = "{systemd: first}"
		disk    = "{filesystem: /first, device: /dev/sdy, type: ext4}"
		units   = "{filesystem: /srv/systemd, device: /dev/sdy, type: ext4}"
		script  = "{script: /etc/picket/scripts/first}"
		agent   = "{ocf: 'heartbeat:LVM-activate'}"
	)
	absent := resources.Obstacle{Text: "it is missing", Sure: true, Absent: true}
	uninstalled := absent
	uninstalled.Uninstalled = true
	for _, x := range []struct {
		lacks   string
		o       resources.Obstacle
		bringer []string
	}{
		{"{systemd: app}", uninstalled, []string{units, script}},
		{"{systemd: linked}", absent, []string{unit, disk, units, script, agent}},
		{"{ip: 10.9.9.9/24, interface: tun0}", absent, []string{unit, script, agent}},
		{"{filesystem: /data, device: /dev/vg/data, type: ext4}", absent, []string{unit, script, agent}},
		{"{script: /etc/picket/scripts/app}", resources.Obstacle{Text: "it is missing", Sure: true}, nil},
	} {
		for _, first := range []string{address, unit, disk, units, script, agent} {
			for _, groups := range []string{
				"app: {nodes: node1, resources: [FIRST, LACKS]}",
				"app: {nodes: node1, after: db, resources: [LACKS]}, db: {nodes: node1, resources: [FIRST]}",
				"app: {nodes: node1, with: db, resources: [LACKS]}, db: {nodes: node1, resources: [FIRST]}",
			} {
				groups = strings.NewReplacer("FIRST", first, "LACKS", x.lacks).Replace(groups)
				c, err := config.ParseCluster("c.yaml", []byte("cluster: demo\nnodes: [node1]\ngroups: {"+groups+"}\n"))
				if err != nil {
					t.Fatal(err)
				}
				list := c.Config.Group("app").Resources
				said := answer{Resources: map[ids.Resource]resources.Obstacle{list[len(list)-1].ID: x.o}}
				v := nodeAnswers{answers: map[ids.Node]answer{"node1": said}}.judge(c, state.Config{})
				noted := strings.Contains(strings.Join(v.notes, "\n"), "it is missing; group app can start there only if")
				refused := len(v.impossible) == 1 && len(v.cannot) == 1
				if may := slices.Contains(x.bringer, first); noted != may || refused == may {
					t.Errorf("%s: %+v", groups, v)
				}
			}
		}
	}
}
