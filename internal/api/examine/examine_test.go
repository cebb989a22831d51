package examine

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/resources"
)

const examineTestConfig = `cluster: demo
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
	webIP, webScript   = ids.Resource("ip:10.9.9.9"), ids.Resource("script:/etc/picket/scripts/web")
	dataFS, dataScript = ids.Resource("filesystem:/data"), ids.Resource("script:/etc/picket/scripts/db")
)

// TestBuildReport checks that each finding becomes one line with its position in the file, and that a
// configuration is refused only for a group that no node can run.
func TestBuildReport(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(examineTestConfig))
	if err != nil {
		t.Fatal(err)
	}
	nic := resources.Obstacle{Text: "eth7 does not exist on this node: correct it", Sure: true, Absent: true}
	disk := resources.Obstacle{Text: "device /dev/sdx does not exist on this node", Sure: true, Absent: true, Shared: true}
	mode := resources.Obstacle{Text: "web is not executable: chmod +x web", Sure: true}
	scriptOutput := resources.Obstacle{Text: "db says: status 5", Absent: true}
	type obstacles = map[ids.Resource]resources.Obstacle
	for name, x := range map[string]struct {
		one, two        obstacles
		silent          map[ids.Node]string
		old             bool // the configuration is already active
		warnings, notes []string
		impossible      string
	}{
		"all well": {},
		"a NIC on one node": {
			two:      obstacles{webIP: nic},
			warnings: []string{"c.yaml:9:9: on node2: eth7 does not exist: correct it; group web cannot start there"},
		},
		"a NIC on no node": {
			one:        obstacles{webIP: nic},
			two:        obstacles{webIP: nic},
			warnings:   []string{"c.yaml:9:9: on node1, node2: eth7"},
			impossible: "no node can run group web: c.yaml:9:9: on node1, node2: eth7 does not exist",
		},
		"each lacks another": {
			one:        obstacles{webIP: nic},
			two:        obstacles{webScript: mode},
			warnings:   []string{"on node1: eth7", "c.yaml:10:9: on node2: web is not executable"},
			impossible: "group web: c.yaml:9:9: on node1",
		},
		"in force already": {
			old:      true,
			one:      obstacles{webIP: nic},
			two:      obstacles{webIP: nic},
			warnings: []string{"on node1, node2: eth7"},
		},
		"a disk of one node": {
			two:   obstacles{dataFS: disk},
			notes: []string{"c.yaml:14:9: on node2: device /dev/sdx does not exist; group data cannot start there until this is resolved"},
		},
		"a disk of nobody": {
			one:        obstacles{dataFS: disk},
			two:        obstacles{dataFS: disk},
			warnings:   []string{"on node1, node2: device /dev/sdx"},
			impossible: "group data",
		},
		"a program on a disk": {one: obstacles{dataScript: scriptOutput}, two: obstacles{dataScript: scriptOutput}},
		"it works": {
			one:      obstacles{webScript: {Text: "its status tells nothing", Works: true}},
			warnings: []string{"c.yaml:10:9: on node1: its status tells nothing"},
		},
		"one did not answer": {
			one:      obstacles{webIP: nic},
			silent:   map[ids.Node]string{"node2": "it runs an older picket"},
			warnings: []string{"on node1: eth7"},
			notes:    []string{"node2 was not checked for missing requirements or already running resources: it runs an older picket"},
		},
		"a program's own word": {
			one:      obstacles{webScript: {Text: "web says: status 5"}},
			two:      obstacles{webScript: {Text: "web says: status 5"}},
			warnings: []string{"on node1, node2: web says: status 5; group web might fail to start there"},
		},
	} {
		e := examineResults{
			responses:  map[ids.Node]examineResponse{"node1": {Resources: x.one}, "node2": {Resources: x.two}},
			unanswered: x.silent,
		}
		for n := range x.silent {
			delete(e.responses, n)
		}
		old := state.Config{}
		if x.old {
			old = c.Config
		}
		v := e.buildReport(c, old)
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
		if got := strings.Join(v.refusals, "\n"); (got == "") != (x.impossible == "") ||
			!strings.Contains(got, x.impossible) {
			t.Errorf("%s: unexpected refusals %q", name, got)
		}
	}
}

// TestBuildExamineRequests checks that each node's request covers the resources that it may run and the fence
// devices of the other nodes, and only the new ones unless all is set.
func TestBuildExamineRequests(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(examineTestConfig))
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
		for n, q := range buildExamineRequests(c.Config, old, nodes, all) {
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
		"node1":   {string(dataFS), string(dataScript), string(webIP), string(webScript), "node2/ipmi-1"},
		"node2":   {string(dataFS), string(dataScript), string(webIP), string(webScript), "node1/ipmi-1"},
		"witness": {"node1/ipmi-1", "node2/ipmi-1"},
	}
	sorted := func(m map[string][]string) map[string][]string {
		for _, l := range m {
			slices.Sort(l)
		}
		return m
	}
	if d := cmp.Diff(sorted(full), sorted(shape(state.Config{}, false))); d != "" {
		t.Error("wrong requests for a new configuration:", d)
	}
	if d := cmp.Diff(full, sorted(shape(c.Config, true))); d != "" {
		t.Error("wrong requests for a full check of the active configuration:", d)
	}
	if got := shape(c.Config, false); len(got) != 0 {
		t.Errorf("unchanged configuration: got requests %v, want none", got)
	}
}

// TestIdentityConflicts checks that a configuration is refused, naming all affected nodes, if it adds a node
// that a reserved disk cannot tell apart from another. The nodes that already had the disk must be queried as
// well.
func TestIdentityConflicts(t *testing.T) {
	text := strings.Replace(examineTestConfig, "type: ext4}", "type: ext4, reserve: true}", 1)
	c, err := config.ParseCluster("c.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	one := examineResponse{Twins: map[ids.Resource]string{dataFS: "both have one name: give each its own"}}
	other := examineResponse{Twins: map[ids.Resource]string{dataFS: "both have another name"}}
	const want = "c.yaml:14:9: on node1, node2: both have one name"
	was := state.Config{Groups: slices.Clone(c.Config.Groups)}
	for i := range was.Groups {
		was.Groups[i].Nodes = was.Groups[i].Nodes[:1]
	}
	for _, x := range []struct {
		name         string
		two          examineResponse
		old          state.Config
		warned, hard bool
	}{
		{"twins", one, state.Config{}, true, true},
		{"node2 is new", one, was, true, true},
		{"both have it already", one, c.Config, true, false},
		{"different machines", other, state.Config{}, false, false},
		{"node2 does not know", examineResponse{}, state.Config{}, false, false},
	} {
		v := examineResults{responses: map[ids.Node]examineResponse{"node1": one, "node2": x.two}}.buildReport(c, x.old)
		if warned := strings.Contains(strings.Join(v.warnings, "\n"), want); warned != x.warned {
			t.Errorf("%s: warnings %q", x.name, v.warnings)
		}
		if hard := strings.Contains(strings.Join(v.refusals, "\n"), "group data is not safe: "+want); hard != x.hard {
			t.Errorf("%s: impossible %q", x.name, v.refusals)
		}
	}
	members := []state.Node{{Name: "node1", Role: state.Member}, {Name: "node2", Role: state.Member}}
	q := buildExamineRequests(c.Config, was, members, false)
	if len(q["node1"].Resources) != 0 || len(q["node1"].Twins) != 1 || len(q["node2"].Twins) != 0 {
		t.Errorf("node1 already had the disk: got request %+v, want only an identity check, and none for node2", q["node1"])
	}
}

// TestReportDNSDependency checks for a warning, naming the affected devices, if a service of this cluster is
// the name server that resolves fence devices.
func TestReportDNSDependency(t *testing.T) {
	text := strings.Replace(examineTestConfig, "-H 10.0.0.1 ", "-H bmc1.example.net ", 1)
	c, err := config.ParseCluster("c.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	requests := map[ids.Node]examineRequest{}
	addDNSChecks(requests, c.Config, []state.Node{{Name: "node2"}})
	if got := requests["node2"].Names; !slices.Equal(got, []string{"bmc1.example.net"}) {
		t.Errorf("got DNS checks for %v, want only bmc1.example.net", got)
	}
	warningsFor := func(server string, names ...string) string {
		a := examineResponse{Names: names, Servers: []netip.Addr{netip.MustParseAddr(server)}}
		v := examineResults{responses: map[ids.Node]examineResponse{"node2": a}}.buildReport(c, state.Config{})
		return strings.Join(v.warnings, "\n")
	}
	const want = "c.yaml:9:9: on node2: this virtual IP is the DNS server, and fence devices are specified by host name (bmc1.example.net); while group web is down, picket uses their last known addresses; specify the fence devices by IP address"
	if got := warningsFor("10.9.9.9", "bmc1.example.net"); !strings.HasPrefix(got, want) {
		t.Errorf("got %q", got)
	}
	if a, b := warningsFor("10.9.9.8", "bmc1.example.net"), warningsFor("10.9.9.9"); a+b != "" {
		t.Errorf("got warnings %q with a different DNS server and %q with the name in /etc/hosts, want none", a, b)
	}
	c.Config.Nodes[0].Fence[0].IPMI.TrustIdentity = true
	if got := warningsFor("10.9.9.9", "bmc1.example.net"); !strings.Contains(got, "cannot be used at all: bmc1.example.net") {
		t.Errorf("got %q", got)
	}
}

// FuzzExamined checks that the report refers only to resources and devices of the configuration, whatever a
// node receives or responds.
func FuzzExamined(f *testing.F) {
	f.Add([]byte(
		`{"resources":{"ip:10.9.9.9":{"Text":"eth7 does not exist on this node","Sure":true,"Absent":true}},"fence":{"node2/ipmi-1":"no file"}}`,
	))
	c, err := config.ParseCluster("c.yaml", []byte(examineTestConfig))
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var q examineRequest
		_ = json.Unmarshal(b, &q)
		for _, d := range q.Fence {
			_ = d.key()
		}
		var a examineResponse
		if json.Unmarshal(b, &a) != nil {
			return
		}
		v := examineResults{responses: map[ids.Node]examineResponse{"node1": a, "node2": {}}}.buildReport(c, state.Config{})
		if len(v.refusals) > 0 {
			t.Errorf("the response of a single node caused a refusal: %q", v.refusals)
		}
		for _, x := range v.findings {
			if x.Node != "node1" || x.Line == 0 || x.Group == "" && x.Device == "" {
				t.Errorf("%+v", x)
			}
		}
	})
}

// fakeInspector simulates a machine that lacks the prerequisites of the listed resources.
type fakeInspector []ids.Resource

func (w fakeInspector) Examine(_ context.Context, c state.ResourceConfig) *resources.Obstacle {
	if slices.Contains(w, c.ID) {
		return &resources.Obstacle{Text: string(c.ID) + " lacks something on this node", Sure: true}
	}
	return nil
}

func (fakeInspector) Twin(_ context.Context, c state.ResourceConfig) string {
	if c.Filesystem != nil && c.Filesystem.Reserve {
		return "its disk takes them for one"
	}
	return ""
}

func (fakeInspector) Running(context.Context, state.ResourceConfig) (bool, error) { return false, nil }

func (fakeInspector) LeastTimes(context.Context, state.ResourceConfig) (l config.RequiredTimes, ok bool) {
	return l, false
}

// TestExamineConfig checks that all nodes are queried, and that a configuration which no node can run is
// refused unless the operator forces it. A node that does not respond gets a note and does not block the
// configuration.
func TestExamineConfig(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(examineTestConfig))
	if err != nil {
		t.Fatal(err)
	}
	s := state.State{Format: state.Format, Nodes: []state.Node{{Name: "node1", Role: state.Member}, {Name: "node2", Role: state.Member}}}
	view := func(context.Context) (core.View, error) { return core.View{}, nil }
	newExaminer := func(name ids.Node, inspector fakeInspector, answer func(ids.Node, string, []byte) ([]byte, error)) (*Examiner, cluster.CallMux) {
		calls := cluster.CallMux{}
		return NewExaminer(ExaminerOptions{
			Cluster:   &clustertest.Cluster{Name: name, Answer: answer},
			Resources: inspector,
			Observer:  clustertest.ObserverFunc(view),
			Log:       slog.New(slog.DiscardHandler),
		}, calls), calls
	}
	_, other := newExaminer("node2", fakeInspector{webIP}, nil)
	callNode2 := func(_ ids.Node, method string, body []byte) ([]byte, error) {
		return other.Dispatch(t.Context(), "node1", method, body)
	}
	for _, x := range []struct {
		name         string
		lacks        fakeInspector
		answer       func(ids.Node, string, []byte) ([]byte, error)
		force        bool
		refused, say string
	}{
		{"one node can", nil, callNode2, false, "", "on node2: " + string(webIP) + " lacks something"},
		{"no node can", fakeInspector{webIP}, callNode2, false, "no node can run group web", ""},
		{"no node can, and it is wanted", fakeInspector{webIP}, callNode2, true, "", "on node1, node2: "},
		{"the other is silent", fakeInspector{webIP}, nil, false, "", "on node1: "},
	} {
		r, _ := newExaminer("node1", x.lacks, x.answer)
		var a control.Answer
		_, err := r.ExamineConfig(t.Context(), &c, s, control.Operation{Force: x.force}, &a)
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

// TestIdentityConflictRefusesApply checks that nodes which a disk cannot tell apart cause a new configuration
// to be refused, and are reported to picket doctor if the configuration is already active.
func TestIdentityConflictRefusesApply(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(strings.Replace(examineTestConfig, "ext4}", "ext4, reserve: true}", 1)))
	if err != nil {
		t.Fatal(err)
	}
	s := state.State{Format: state.Format, Nodes: []state.Node{{Name: "node1", Role: state.Member}, {Name: "node2", Role: state.Member}}}
	calls := cluster.CallMux{}
	host := ExaminerOptions{
		Cluster: &clustertest.Cluster{
			Name: "node1",
			Answer: func(_ ids.Node, method string, body []byte) ([]byte, error) {
				return calls.Dispatch(t.Context(), "node1", method, body)
			},
		},
		Resources: fakeInspector{},
		Log:       slog.New(slog.DiscardHandler),
		Observer:  clustertest.ObserverFunc(func(context.Context) (core.View, error) { return core.View{}, nil }),
	}
	r := NewExaminer(host, calls)
	var a control.Answer
	_, err = r.ExamineConfig(t.Context(), &c, s, control.Operation{}, &a)
	clustertest.RequireError(t, err, "group data is not safe: c.yaml:14:9: on node1, node2: its disk takes them for one")
	s.Config = c.Config
	want := []string{"filesystem:/data, on node1, node2: its disk takes them for one"}
	if got := r.FindIdentityConflicts(t.Context(), s); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
	if _, err := r.ExamineConfig(t.Context(), &c, s, control.Operation{}, &a); err != nil {
		t.Errorf("the active configuration was rejected: %v", err)
	}
}

// TestBadChangeRefusedWhileNodeIsDown checks that a mistake in an active group is refused even while a node is
// down, because the remaining nodes would stop the group and could not start it again.
func TestBadChangeRefusedWhileNodeIsDown(t *testing.T) {
	old, err := config.ParseCluster("c.yaml", []byte(strings.Replace(examineTestConfig, "eth7", "eth0", 1)))
	if err != nil {
		t.Fatal(err)
	}
	c, err := config.ParseCluster("c.yaml", []byte(examineTestConfig))
	if err != nil {
		t.Fatal(err)
	}
	nic := resources.Obstacle{Text: "eth7 does not exist on this node", Sure: true, Absent: true}
	e := examineResults{
		responses:  map[ids.Node]examineResponse{"node1": {Resources: map[ids.Resource]resources.Obstacle{webIP: nic}}},
		unanswered: map[ids.Node]string{"node2": "it is left"},
	}
	want := "no reachable node can run group web: c.yaml:9:9: on node1: eth7 does not exist"
	if got := e.buildReport(c, old.Config).refusals; len(got) != 1 || got[0] != want {
		t.Errorf("got refusals %q, want only one that no reachable node can run web", got)
	}
}

// TestEarlierResourceMayProvidePrerequisite checks that a missing prerequisite is reported regardless of the
// resources that start earlier, and that it causes a refusal unless one of them may provide it.
func TestEarlierResourceMayProvidePrerequisite(t *testing.T) {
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
				resp := examineResponse{Resources: map[ids.Resource]resources.Obstacle{list[len(list)-1].ID: x.o}}
				v := examineResults{responses: map[ids.Node]examineResponse{"node1": resp}}.buildReport(c, state.Config{})
				noted := strings.Contains(strings.Join(v.notes, "\n"), "it is missing; group app can start there only if")
				refused := len(v.refusals) == 1 && len(v.blockers) == 1
				if may := slices.Contains(x.bringer, first); noted != may || refused == may {
					t.Errorf("%s: %+v", groups, v)
				}
			}
		}
	}
}

// TestProviderOfActiveVolume checks that only a resource that activates volumes silences the warning about an active one.
func TestProviderOfActiveVolume(t *testing.T) {
	mount := state.ResourceConfig{ID: dataFS, Filesystem: &state.FilesystemResource{}}
	for _, r := range []state.ResourceConfig{
		{ID: "lvm:shared", Other: &state.Other{Kind: state.VolumeGroupKind}},
		{ID: "ocf:LVM-activate", OCF: &state.OCFResource{Agent: "LVM-activate"}},
		{ID: "ocf:iscsi", OCF: &state.OCFResource{Agent: "iscsi"}},
		{ID: webIP, IP: &state.IPResource{}},
	} {
		c := state.Config{Groups: []state.GroupConfig{
			{Name: "base", Resources: []state.ResourceConfig{r}},
			{Name: "data", After: []ids.Group{"base"}, Resources: []state.ResourceConfig{mount}},
		}}
		got := findProvider(&c, c.Groups[1], 0, resources.Obstacle{Works: true, Absent: true})
		if activates := strings.Contains(strings.ToLower(string(r.ID)), "lvm"); (got == r.ID) != activates {
			t.Errorf("after %s, the provider is %q", r.ID, got)
		}
	}
}
