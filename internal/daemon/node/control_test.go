//go:build integration

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// requireExitCode checks that err has the given exit code and is a single sentence that contains want.
func requireExitCode(t *testing.T, err error, code int, want string) {
	t.Helper()
	if control.ExitCode(err) != code {
		t.Fatalf("error %v has exit code %d, wanted %d", err, control.ExitCode(err), code)
	}
	clustertest.RequireError(t, err, want)
}

// TestOperate checks a series of everyday operations on one three-node cluster.
func TestOperate(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.timing = "cautious"
	tc.form("prod")
	tc.timing = steadyTiming
	tc.applySlowerTiming()
	tc.apply(tc.clusterFile("prod", "web", "db"))
	tc.waitForGroup("web")
	tc.waitForGroup("db")
	for _, c := range []struct {
		name string
		f    func(*testing.T, *testCluster)
	}{
		{"refused files change nothing", testRefusedConfigs},
		{"forwarded by a follower", testForwardedOperations},
		{"asked twice", testRepeatedOperations},
		{"move, stop and start", testMoveStopStart},
		{"standby", testStandby},
		{"config history", testConfigHistory},
		{"dry runs and forecasts", testDryRunAndSimulate},
		{"saved decisions", testSavedDecisions},
		{"fence confirm is refused", testRefusedFenceConfirm},
		{"fence devices are tested", testFenceDeviceCheck},
		{"the JSON of status", testStatusJSON},
		{"why is never empty", testWhy},
		{"events", testEventStream},
		{"without a leader", testLeaderlessNode},
	} {
		t.Run(c.name, func(t *testing.T) {
			was := tc.t
			defer func() { tc.t = was }()
			tc.t = t
			for _, m := range tc.machines {
				m.t = t
			}
			c.f(t, tc)
			tc.waitForSameState()
		})
		for _, m := range tc.machines {
			m.t = t
		}
	}
	tc.checkNobodyFenced()
}

// checkNobodyFenced checks that every node's fence history is empty, that no BMC received a power command, and
// that no node requested a reset.
func (tc *testCluster) checkNobodyFenced() {
	tc.t.Helper()
	for _, m := range tc.machines {
		if n := m.runningNode(); n != nil {
			if h, err := m.client.FenceHistory(tc.t.Context()); err != nil || len(h) > 0 {
				tc.t.Errorf("%s has the fence history %+v, error %v; want it empty", m.name, h, err)
			}
		}
		if p := m.bmc.PowerCommands(); len(p) > 0 {
			tc.t.Errorf("the BMC of %s received the power commands %+v", m.name, p)
		}
		if len(m.resets) > 0 {
			tc.t.Errorf("%s tried to reset itself: %v", m.name, m.resets)
		}
	}
}

// testRefusedConfigs checks that invalid configurations, dry runs and an unchanged configuration leave the
// revision as it is.
func testRefusedConfigs(t *testing.T, tc *testCluster) {
	m := tc.waitForLeader()
	good := tc.clusterFile("prod", "web", "db")
	before := tc.waitForSameState()
	for _, c := range []struct {
		name, text, want string
		code             int
		rev              uint64
	}{
		{"not YAML", "cluster: [", "test.yaml:1:", control.ExitUsage, 0},
		{"unknown key", strings.Replace(good, "groups:", "gruops:", 1), "test.yaml:", control.ExitUsage, 0},
		{"another cluster", strings.Replace(good, "cluster: prod", "cluster: test", 1), `the file is for cluster "test"`, control.ExitRefused, 0},
		{"stale revision", good + "# changed\n", "the configuration is at revision", control.ExitRefused, before.Revision - 1},
		{"impossible timing", strings.Replace(good, "timing: "+steadyTiming, "timing: {profile: cautious, lease: 1s}", 1), "lease - stop budget", control.ExitUsage, 0},
		{"a password", strings.Replace(good, "-f "+tc.machines[0].passwordFile, "-P s3cr3t-inl1ne", 1), "contains a password", control.ExitUsage, 0},
	} {
		for _, kind := range []string{"apply", "apply-check"} {
			_, err := m.operate(control.Operation{Kind: kind, File: "test.yaml", Text: c.text, Revision: c.rev})
			if control.ExitCode(err) != c.code || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "s3cr3t") {
				t.Errorf("%s, %s: %v (exit code %d, wanted %d with %q)", kind, c.name, err, control.ExitCode(err), c.code, c.want)
			}
		}
	}
	more := tc.clusterFile("prod", "web", "db", "mail")
	a := m.mustOperate(control.Operation{Kind: "apply", File: "test.yaml", Text: more, DryRun: true})
	if !slices.Contains(a.Changes, "group mail is new") || a.Index != 0 || a.Revision != before.Revision {
		t.Errorf("unexpected dry run response: %+v", a)
	}
	if a := m.mustOperate(control.Operation{Kind: "apply", File: "test.yaml", Text: good}); a.Index != 0 || !strings.Contains(a.Text, "nothing to change") {
		t.Errorf("reapplying the active configuration: got %+v, want \"nothing to change\"", a)
	}
	after := tc.waitForSameState()
	if after.Revision != before.Revision || after.Config.Source != before.Config.Source || len(after.Groups) != 2 {
		t.Errorf("the configuration should be unchanged: the revision was %d and is %d", before.Revision, after.Revision)
	}
	if c, err := m.client.Config(t.Context(), 0); err != nil || c.Source != good || c.Revision != before.Revision {
		t.Errorf("Config did not return the original configuration: revision %d, error %v", c.Revision, err)
	}
}

// testForwardedOperations checks that a follower forwards operations to the leader and returns its answers and
// errors.
func testForwardedOperations(t *testing.T, tc *testCluster) {
	f := tc.follower()
	a := f.mustOperate(control.Operation{Kind: "token-create", For: 2 * time.Hour, Operator: "somebody else"})
	s := tc.waitForSameState()
	tok := s.Tokens[len(s.Tokens)-1]
	if want := "root(uid 0) at " + f.name; withoutInvokers(tok.By) != want {
		t.Errorf("the token was made by %q, wanted %q", tok.By, want)
	}
	if left := time.Until(a.Expires); left < 119*time.Minute || left > 120*time.Minute || tok.Expires != a.Expires.UnixMilli() {
		t.Errorf("the token expires in %v, want 2h and the same expiry in the state", left)
	}
	if !strings.HasPrefix(a.JoinCommand, "picket join "+tc.waitForLeader().addr.String()+" --token "+a.Token) {
		t.Errorf("wrong join command %q", a.JoinCommand)
	}
	_, err := f.operate(control.Operation{Kind: "node-standby", Node: "nobody"})
	requireExitCode(t, err, control.ExitRefused, "node nobody is not known")
	_, err = f.operate(control.Operation{Kind: "token-create", For: time.Second})
	requireExitCode(t, err, control.ExitUsage, "invalid join token lifetime 1s")
	f.mustOperate(control.Operation{Kind: "node-standby", Node: "node1", For: time.Hour})
	s = tc.waitForSameState()
	if x := s.Node("node1"); !x.Standby || x.StandbyTerm.For != time.Hour {
		t.Errorf("node1: standby %v for %v", x.Standby, x.StandbyTerm.For)
	}
	f.mustOperate(control.Operation{Kind: "node-online", Node: "node1"})
}

// testRepeatedOperations checks that an operation that is sent several times takes effect once.
func testRepeatedOperations(t *testing.T, tc *testCluster) {
	for _, m := range []*testMachine{tc.waitForLeader(), tc.follower()} {
		n := len(tc.waitForSameState().Tokens)
		op := control.Operation{Kind: "token-create", ID: "twice-" + m.name}
		first, again := m.mustOperate(op), m.mustOperate(op)
		if first.Token == "" || first.Token != again.Token || first.Index != again.Index {
			t.Errorf("a repeated operation returned different responses: %+v and %+v", first, again)
		}
		if got := len(tc.waitForSameState().Tokens); got != n+1 {
			t.Errorf("%d tokens were made by one operation", got-n)
		}
	}
	// Send the operation concurrently, as a client does when it retries a slow one.
	n := len(tc.waitForSameState().Tokens)
	m := tc.waitForLeader()
	var wg sync.WaitGroup
	got := make([]control.Answer, 4)
	for i := range got {
		wg.Go(func() {
			got[i], _ = m.client.Operate(t.Context(), control.Operation{Kind: "token-create", ID: "at-once"})
		})
	}
	wg.Wait()
	for _, a := range got {
		if a.Token == "" || a.Token != got[0].Token {
			t.Errorf("an operation sent four times concurrently returned different responses: %+v and %+v", got[0], a)
		}
	}
	if after := len(tc.waitForSameState().Tokens); after != n+1 {
		t.Errorf("%d tokens were made by one operation sent four times at once", after-n)
	}
	// Apply the same file in separate operations, as a user does when the first answer was lost.
	text := tc.clusterFile("prod", "web", "db") + "# again\n"
	for i := range got {
		wg.Go(func() {
			var err error
			if got[i], err = m.client.Operate(t.Context(), control.Operation{Kind: "apply", Text: text}); err != nil {
				t.Errorf("applying the same configuration four times concurrently failed: %v", err)
			}
		})
	}
	wg.Wait()
	for _, a := range got {
		if a.Revision == 0 || a.Revision != got[0].Revision {
			t.Errorf("the same configuration got revisions %d and %d, want one nonzero revision", got[0].Revision, a.Revision)
		}
	}
}

func (tc *testCluster) machine(name ids.Node) *testMachine {
	for _, m := range tc.machines {
		if m.name == string(name) {
			return m
		}
	}
	tc.t.Fatalf("no machine %s", name)
	return nil
}

func testMoveStopStart(t *testing.T, tc *testCluster) {
	m := tc.follower()
	at := tc.waitForGroup("web")
	epoch := tc.waitForSameState().Group("web").Epoch
	to := tc.machines[0]
	if at == to {
		to = tc.machines[1]
	}
	m.mustOperate(control.Operation{Kind: "group-move", Group: "web", To: to.name})
	tc.waitForGroup("web", to)
	if e := tc.waitForSameState().Group("web").Epoch; e <= epoch {
		t.Errorf("got epoch %d after the switchover, want more than %d", e, epoch)
	}
	if a := m.mustOperate(control.Operation{Kind: "group-move", Group: "web", To: to.name}); !strings.Contains(a.Text, "nothing to do") {
		t.Errorf("moving the group to its active node: got %q, want \"nothing to do\"", a.Text)
	}
	m.mustOperate(control.Operation{Kind: "group-move", Group: "web"})
	eventually(t, waitTimeout, "it runs on another node", func() bool {
		s := m.runningNode().replica.State()
		return s.Group("web").Owner.Node != ids.Node(to.name)
	})
	tc.waitForGroup("web")
	_, err := m.operate(control.Operation{Kind: "group-move", Group: "nothing"})
	requireExitCode(t, err, control.ExitRefused, "group nothing is not known")
	_, err = m.operate(control.Operation{Kind: "group-move", Group: "web", To: "nobody"})
	requireExitCode(t, err, control.ExitRefused, "nobody")

	m.mustOperate(control.Operation{Kind: "group-stop", Group: "db"})
	eventually(t, waitTimeout, "db is stopped and its address is gone", func() bool {
		s := m.runningNode().replica.State()
		return s.Group("db").Epoch == 0 && !slices.Contains(tc.configuredVIPs(), tc.vip(1).String())
	})
	st, err := m.client.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(st.Groups, func(g control.GroupStatus) bool { return g.Name == "db" })
	if g := st.Groups[i]; g.Wanted != "stopped" || g.State != "stopped" || g.Owner != "" || g.Reason.Code != "GROUP_STOPPED" {
		t.Errorf("a stopped group shows as %+v", g)
	}
	m.mustOperate(control.Operation{Kind: "group-start", Group: "db"})
	tc.waitForGroup("db")
	if !slices.Contains(tc.configuredVIPs(), tc.vip(1).String()) {
		t.Errorf("addresses %v", tc.configuredVIPs())
	}
}

func testStandby(t *testing.T, tc *testCluster) {
	at := tc.waitForGroup("web")
	tc.follower().mustOperate(control.Operation{Kind: "node-standby", Node: at.name, Reason: "new disk"})
	eventually(t, waitTimeout, "it moves away", func() bool {
		s := tc.waitForLeader().runningNode().replica.State()
		g := s.Group("web")
		return g.Phase == state.PhaseStarted && g.Owner.Node != ids.Node(at.name) && len(s.OwnedGroups(ids.Node(at.name), at.boot)) == 0
	})
	st, err := tc.follower().client.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range st.Nodes {
		if (x.Mode == "standby") != (x.Name == at.name) {
			t.Errorf("%s has mode %s", x.Name, x.Mode)
		}
	}
	tc.follower().mustOperate(control.Operation{Kind: "node-online", Node: at.name})
	s := tc.waitForSameState()
	if s.Node(ids.Node(at.name)).Standby {
		t.Error("the node is still on standby")
	}
	if g := s.Group("web"); g.Owner.Node == ids.Node(at.name) {
		t.Error("the group moved back although failback is off")
	}
	tc.waitForGroup("db")
}

func testFenceDeviceCheck(t *testing.T, tc *testCluster) {
	f := tc.follower()
	for _, m := range tc.machines {
		if a, err := f.operate(control.Operation{Kind: "fence-test", Node: m.name}); err != nil || !strings.Contains(a.Text, "ipmi-1 of "+m.name+" works") {
			t.Errorf("%s: %q %v", m.name, a.Text, err)
		}
	}
	_, err := f.operate(control.Operation{Kind: "fence-test", Node: "nobody"})
	requireExitCode(t, err, control.ExitRefused, "nobody is not known")
	m := tc.follower()
	faults := m.bmc.Faults()
	dead := faults
	dead.Dead = true
	m.bmc.SetFaults(dead)
	_, err = f.operate(control.Operation{Kind: "fence-test", Node: m.name})
	requireExitCode(t, err, control.ExitRefused, "ipmi-1 of "+m.name)
	m.bmc.SetFaults(faults)
	if _, err := f.operate(control.Operation{Kind: "fence-test", Node: m.name}); err != nil {
		t.Error(err)
	}
}

func testRefusedFenceConfirm(t *testing.T, tc *testCluster) {
	f, l := tc.follower(), tc.waitForLeader()
	_, err := f.operate(control.Operation{Kind: "fence-confirm", Node: l.name, Reason: "I unplugged it"})
	requireExitCode(t, err, control.ExitUsage, "--confirm")
	_, err = f.operate(control.Operation{Kind: "fence-confirm", Node: l.name, Confirm: l.name})
	requireExitCode(t, err, control.ExitUsage, "reason")
	_, err = f.operate(control.Operation{Kind: "fence-confirm", Node: "nobody", Confirm: "nobody", Reason: "I unplugged it"})
	requireExitCode(t, err, control.ExitRefused, "nobody is not known")
	for _, m := range tc.machines {
		_, err = f.operate(control.Operation{Kind: "fence-confirm", Node: m.name, Confirm: m.name, Reason: "I unplugged it"})
		requireExitCode(t, err, control.ExitRefused, "signs of life")
	}
}

// jsonShape returns the sorted paths and types of the fields in a decoded JSON value.
func jsonShape(prefix string, v any) []string {
	switch v := v.(type) {
	case map[string]any:
		var out []string
		for k, x := range v {
			out = append(out, jsonShape(prefix+"."+k, x)...)
		}
		slices.Sort(out)
		return out
	case []any:
		out := []string{prefix + "[]"}
		for _, x := range v {
			out = append(out, jsonShape(prefix+"[]", x)...)
		}
		slices.Sort(out)
		return slices.Compact(out)
	}
	return []string{fmt.Sprintf("%s %v", prefix, reflect.TypeOf(v))}
}

// documentedStatusJSON is the documented shape of the status, without the fields that require a ping node or a
// watchdog.
const documentedStatusJSON = `{"cluster":"prod","node":"node1","leader":"node3","term":5,"index":4211,"quorum":{"voters":3,"reachable":3,"ok":true},
 "state":"ok","conditions":[{"code":"","text":"","action":"","subject":"","severity":""}],
 "nodes":[{"name":"","role":"member","state":"online","mode":"active","incarnation":"","boot_id":"","voter":true,
   "links":[{"peer":"node2","interface":"eth0","state":"up","age_ms":12,"addr":""}],
   "fence":[{"device":"ipmi","level":1,"state":"ok","checked":"","age_ms":1,"by":""}],"since":"","source":"","age_ms":1,"tick_age_ms":1,"version":""}],
 "groups":[{"name":"web","wanted":"started","state":"running","owner":"node1","epoch":4102,"reason":{"code":"","text":""},
   "resources":[{"id":"","kind":"ip","state":"running"}],"since":"","source":"","age_ms":0}],
 "cluster_id":"","revision":7,"version":"","as_of":"","source":"leader","age_ms":0,"survives":{"text":"","any_one":true,"nodes":[{"node":"","ok":true}]}}`

func testStatusJSON(t *testing.T, tc *testCluster) {
	for _, m := range tc.machines {
		var st control.Status
		var err error
		eventually(t, waitTimeout, "every fence device is proven, from "+m.name, func() bool {
			st, err = m.client.Status(timeoutContext(t, 3*time.Second))
			// If a device check fails because the test machine is busy, each executing node repeats it within
			// seconds.
			return err == nil && st.Source == control.SourceLeader && len(st.Conditions) == 0 && !slices.ContainsFunc(st.Nodes, func(n control.NodeStatus) bool { return n.Fence[0].State != "ok" })
		})
		if st.State != control.StateOK || len(st.Conditions) > 0 {
			t.Errorf("%s: state %s, conditions %+v", m.name, st.State, st.Conditions)
		}
		st.Conditions = append(st.Conditions, control.Condition{}) // so that the JSON contains a condition's fields
		text, err := json.Marshal(st)
		if err != nil {
			t.Fatal(err)
		}
		var want, got any
		if err := errors.Join(json.Unmarshal([]byte(documentedStatusJSON), &want), json.Unmarshal(text, &got)); err != nil {
			t.Fatal(err)
		}
		have := jsonShape("", got)
		for _, line := range jsonShape("", want) {
			if !slices.Contains(have, line) {
				t.Errorf("%s: status has no %q", m.name, line)
			}
		}
		checkStatusFields(t, m, st)
	}
}

func checkStatusFields(t *testing.T, m *testMachine, st control.Status) {
	t.Helper()
	in := func(what, v string, of ...string) {
		t.Helper()
		if !slices.Contains(of, v) {
			t.Errorf("%s: %s is %q, wanted one of %v", m.name, what, v, of)
		}
	}
	if st.Node != m.name || st.Cluster != "prod" || st.Leader == "" || st.Term == 0 || st.Index == 0 || st.Revision == 0 || st.AsOf.IsZero() {
		t.Errorf("%s: the status has wrong or missing top-level fields: %+v", m.name, st)
	}
	if d := cmp.Diff(control.Quorum{Voters: 3, Reachable: 3, OK: true}, st.Quorum); d != "" {
		t.Errorf("%s: quorum %s", m.name, d)
	}
	if len(st.Nodes) != 3 || len(st.Groups) != 2 {
		t.Fatalf("%s: %d nodes, %d groups", m.name, len(st.Nodes), len(st.Groups))
	}
	for i, n := range st.Nodes {
		in("role", n.Role, "member", "witness")
		in("state", n.State, "online")
		in("mode", n.Mode, "active")
		if n.Name != fmt.Sprintf("node%d", i+1) || n.BootID == "" || n.Incarnation == "" || !n.Voter {
			t.Errorf("%s: node %+v", m.name, n)
		}
		if want := 1; n.Name == m.name && len(n.Links) != 2 || n.Name != m.name && len(n.Links) != want {
			t.Errorf("%s: links of %s: %+v", m.name, n.Name, n.Links)
		}
		for _, l := range n.Links {
			in("link", l.State, "up", "late")
			if l.Interface != "lo" || l.AgeMS < 0 || l.Peer == m.name || l.Addr != string(peerAddr(m, l.Peer)) {
				t.Errorf("%s: link %+v", m.name, l)
			}
		}
		in("device", n.Fence[0].State, "ok")
		if n.Fence[0].By == n.Name || n.Fence[0].AgeMS < 0 {
			t.Errorf("%s: fence device %+v", m.name, n.Fence[0])
		}
	}
	for _, g := range st.Groups {
		in("wanted", g.Wanted, "started")
		in("group", g.State, "running")
		if g.Owner == "" || g.Epoch == 0 || g.Reason.Code == "" || g.Reason.Text == "" || len(g.Resources) != 1 {
			t.Errorf("%s: group %+v", m.name, g)
		}
		for _, r := range g.Resources {
			in("resource", r.State, "running")
			in("kind", r.Kind, "ip")
		}
	}
}

// peerAddr returns the address of the named peer on the loopback link.
func peerAddr(m *testMachine, peer string) string {
	a := m.addr.As4()
	return fmt.Sprintf("%d.%d.%d.%s", a[0], a[1], a[2], strings.TrimPrefix(peer, "node"))
}

func testWhy(t *testing.T, tc *testCluster) {
	for _, m := range tc.machines {
		for _, subject := range []string{"web", "db", "node1", "node2", "node3"} {
			var e control.Explanation
			// An answer is correctly marked stale if the voters take more than a second to confirm the leader.
			eventually(t, waitTimeout, m.name+" has an answer from the leader", func() bool {
				var err error
				if e, err = m.client.Why(t.Context(), subject); err != nil {
					t.Fatalf("%s: why %s: %v", m.name, subject, err)
				}
				return e.Source == control.SourceLeader
			})
			kind := "group"
			if strings.HasPrefix(subject, "node") {
				kind = "node"
			}
			if e.Subject != subject || e.Kind != kind || e.Verdict == "" || len(e.Lines) == 0 || e.AsOf.IsZero() {
				t.Errorf("%s: why %s: %+v", m.name, subject, e)
			}
			if kind == "group" && (e.Code == "" || len(e.Lines) != 3) {
				t.Errorf("%s: why %s: %+v", m.name, subject, e)
			}
			for _, l := range e.Lines {
				if l.Name == "" || l.Verdict == "" || l.Text == "" {
					t.Errorf("%s: why %s has an empty line: %+v", m.name, subject, l)
				}
			}
		}
		_, err := m.client.Why(t.Context(), "nothing")
		requireExitCode(t, err, control.ExitUsage, "which has nodes node1, node2, node3 and groups db, web")
	}
}

func testEventStream(t *testing.T, tc *testCluster) {
	m := tc.follower()
	var got []control.Event
	enough := errors.New("enough")
	at := tc.waitForGroup("web")
	done := make(chan error, 1)
	started := make(chan struct{})
	go func() {
		n := 0
		done <- m.client.Events(timeoutContext(t, waitTimeout), 0, true, func(e control.Event) error {
			if n++; n == 1 {
				close(started)
			}
			if e.Seq == 0 { // This event predates the daemon, which an earlier subtest restarted.
				if len(got) > 0 || e.Time.IsZero() || e.Text == "" {
					t.Errorf("invalid or misplaced event from an earlier daemon: %+v after %d events", e, len(got))
				}
				return nil
			}
			got = append(got, e)
			if e.Group == "web" && e.Kind == "group" && e.Text == "group web runs on "+at.name && slices.ContainsFunc(got, func(x control.Event) bool {
				return strings.Contains(withoutInvokers(x.Text), "by root(uid 0)") && x.Group == "web" && strings.Contains(x.Text, at.name)
			}) {
				return enough
			}
			return nil
		})
	}()
	<-started
	tc.waitForLeader().mustOperate(control.Operation{Kind: "group-move", Group: "web"})
	eventually(t, waitTimeout, "it moves", func() bool {
		s := m.runningNode().replica.State()
		g := s.Group("web")
		return g.Owner.Node != ids.Node(at.name) && g.Phase == state.PhaseStarted
	})
	tc.waitForLeader().mustOperate(control.Operation{Kind: "group-move", Group: "web", To: at.name})
	if err := <-done; !errors.Is(err, enough) {
		t.Fatalf("the stream ended with %v after %d events", err, len(got))
	}
	for i, e := range got {
		if e.Seq != uint64(i)+1 || e.Time.IsZero() || e.Kind == "" || e.Text == "" {
			t.Errorf("event %d: %+v", i, e)
		}
	}
	last := got[len(got)-1]
	var tail []control.Event
	if err := m.runningNode().events.Events(t.Context(), last.Seq-1, false, func(e control.Event) error { tail = append(tail, e); return nil }); err != nil {
		t.Fatal(err)
	}
	if len(tail) == 0 || tail[0].Seq != last.Seq {
		t.Errorf("events since %d begin with %+v", last.Seq-1, tail)
	}
}

func testLeaderlessNode(t *testing.T, tc *testCluster) {
	before := tc.waitForSameState()
	left := tc.machines[0]
	lost := time.Now().Add(-time.Second)
	for _, m := range tc.machines[1:] {
		m.crash()
	}
	var ce *control.Error
	eventually(t, waitTimeout, "it is said that nobody leads", func() bool {
		_, err := left.client.Operate(t.Context(), control.Operation{Kind: "node-standby", Node: "node1"})
		if control.ExitCode(err) != control.ExitUnavailable {
			t.Fatalf("operation without quorum: got error %v, want ExitUnavailable", err)
		}
		return errors.As(err, &ce) && ce.Class == control.ClassUnavailable && ce.Code == "NO_LEADER"
	})
	clustertest.RequireError(t, ce, "nothing was changed")
	var st control.Status
	eventually(t, waitTimeout, "status says that there is no quorum", func() (ok bool) {
		var err error
		st, err = left.client.Status(t.Context())
		return err == nil && st.State == control.StateNoQuorum && !st.Quorum.OK
	})
	if len(st.Nodes) != 3 || len(st.Groups) != 2 || st.Conditions[0].Code != "NO_QUORUM" || st.Conditions[0].Action == "" {
		t.Errorf("status without a quorum: %+v", st)
	}
	since := st.Conditions[0].Since
	time.Sleep(time.Second + time.Second/2)
	if st, err := left.client.Status(t.Context()); err != nil || since.Before(lost) || since.After(time.Now()) || !st.Conditions[0].Since.Equal(since) {
		t.Errorf("NO_QUORUM has Since = %v and later %v; want a constant time not before the quorum loss at %v (error %v)", since, st.Conditions[0].Since, lost, err)
	}
	for _, subject := range []string{"web", "node2"} {
		if e, err := left.client.Why(t.Context(), subject); err != nil || e.Verdict == "" {
			t.Errorf("why %s without a quorum: %+v, %v", subject, e, err)
		}
	}
	for _, m := range tc.machines[1:] {
		m.start()
	}
	tc.waitForVoters(3)
	after := tc.waitForSameState()
	if after.Revision != before.Revision || len(after.Tokens) != len(before.Tokens) {
		t.Error("the revision or the number of tokens changed across the loss of quorum")
	}
	tc.waitForGroup("web")
	tc.waitForGroup("db")
}

// applySlowerTiming applies the test cluster's timing, which must be slower than the one with which its daemons
// started. It checks that each node reports the pending timing until it is restarted.
func (tc *testCluster) applySlowerTiming() {
	tc.t.Helper()
	file, _, _ := strings.Cut(tc.clusterFile("prod", "web"), "groups:")
	if a := tc.apply(file); !strings.Contains(strings.Join(a.Warnings, "\n"), "picket reload") {
		tc.t.Errorf("apply does not warn that a reload is needed: %q", a.Warnings)
	}
	for _, m := range tc.machines {
		pending := func() bool { return m.runningNode().pendingTimingConditions() != nil }
		eventually(tc.t, waitTimeout, "status names a node that has the old timing", func() bool {
			return pending() && strings.Contains(m.conditionText("TIMING_PENDING"), "picket reload")
		})
		m.crash()
		m.start()
		if tc.waitForVoters(len(tc.machines)); pending() {
			tc.t.Errorf("%s still has the old timing after a restart", m.name)
		}
	}
}
