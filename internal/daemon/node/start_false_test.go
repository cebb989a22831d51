//go:build integration

package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// forecastSteps returns the steps that an apply forecasts, each in the form "KIND GROUP".
func forecastSteps(a control.Answer) (out []string) {
	for _, s := range a.Steps {
		out = append(out, s.Kind+" "+s.Group)
	}
	return out
}

// TestStartFalse checks that 'start: false' stops a group gracefully, after the group that depends on it. The
// stopped groups must not count as a fault, no command may start them, and the remedy must start them.
func TestStartFalse(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("demo")
	running := strings.Replace(tc.clusterFile("demo", "app", "db", "web"), "  app:\n", "  app:\n    after: db\n", 1)
	stopped := strings.Replace(running, "  db:\n", "  db:\n    start: false\n", 1)
	tc.apply(running)
	tc.waitForGroup("app")
	tc.waitForGroup("web")

	a := tc.waitForLeader().mustOperate(control.Operation{Kind: "apply-check", Text: stopped})
	if want := []string{"revoke app", "stop app", "revoke db", "stop db"}; !slices.Equal(forecastSteps(a), want) ||
		!slices.Contains(a.Changes, "group db is kept stopped (start: false)") {
		t.Errorf("wrong dry run result: steps %q, changes %q", forecastSteps(a), a.Changes)
	}
	tc.apply(stopped)
	var st control.Status
	eventually(t, waitTimeout, "both are stopped, and all is well", func() bool {
		var err error
		st, err = tc.waitForLeader().client.Status(timeoutContext(t, waitTimeout))
		return err == nil && st.State == control.StateOK && st.Groups[0].State == "stopped" && st.Groups[1].State == "stopped"
	})
	for i, code := range []reason.Code{reason.NeedsStartFalse, reason.GroupStartFalse} {
		if g := st.Groups[i]; g.Wanted != "stopped" || g.Reason.Code != string(code) {
			t.Errorf("%+v", g)
		}
	}
	if got := tc.configuredVIPs(); len(st.Troubles) > 0 || !slices.Equal(got, []string{tc.vip(2).String()}) {
		t.Errorf("got troubles %+v, VIPs %q; want no troubles and only the third VIP", st.Troubles, got)
	}
	if c, err := tc.follower().client.Config(timeoutContext(t, waitTimeout), 0); err != nil || c.Source != stopped {
		t.Errorf("wrong active configuration: error %v\n%s", err, c.Source)
	}
	if w, err := tc.follower().client.Why(timeoutContext(t, waitTimeout), "app"); err != nil || !strings.Contains(fmt.Sprint(w), "'start: false' from group db") {
		t.Errorf("why app: %v, %+v", err, w)
	}
	f, err := tc.waitForLeader().client.Simulate(timeoutContext(t, waitTimeout), control.SimulateQuery{Lose: []string{tc.waitForGroup("web").name}, Proof: control.ProofGiven})
	if err != nil || len(f.Steps) == 0 || slices.ContainsFunc(f.Steps, func(s control.Step) bool { return s.Group == "db" || s.Group == "app" }) {
		t.Errorf("simulated node failure: got error %v, steps %+v; want steps, but none for db or app", err, f.Steps)
	}
	for _, kind := range []string{"group-start", "group-move", "group-restart"} {
		for _, group := range []string{"db", "app"} {
			_, err := tc.follower().operate(control.Operation{Kind: kind, Group: group})
			var e *control.Error
			if !errors.As(err, &e) || e.ExitCode() != control.ExitRefused || !strings.Contains(e.Action, "'start: false' from group db") {
				t.Errorf("%s %s: %v", kind, group, err)
			}
		}
	}

	// A missing prerequisite of a stopped group does not cause a configuration to be refused until the group is
	// to run.
	at := strings.LastIndex(stopped[:strings.Index(stopped, "  web:")], serviceNIC)
	lacking := stopped[:at] + "eno9" + stopped[at+len(serviceNIC):]
	if a := tc.apply(lacking); len(a.Steps) > 0 || !strings.Contains(strings.Join(a.Notes, "\n"), "eno9 does not exist") ||
		!slices.Equal(a.Changes[:1], []string{"group db has changed resources: ip:" + tc.vip(1).Addr().String() + " changes (interface)"}) {
		t.Errorf("%+v", a)
	}
	_, err = tc.waitForLeader().operate(control.Operation{Kind: "apply", Text: strings.Replace(lacking, "    start: false\n", "", 1)})
	if err == nil || !strings.Contains(err.Error(), "no node can run group db") {
		t.Errorf("enabling a group that no node can run: got error %v, want \"no node can run group db\"", err)
	}

	tc.apply(running)
	tc.waitForGroup("db")
	tc.waitForGroup("app")
	tc.checkNobodyFenced()
}
