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

// steps is the forecast of an apply, as "KIND GROUP" each.
func steps(a control.Answer) (out []string) {
	for _, s := range a.Steps {
		out = append(out, s.Kind+" "+s.Group)
	}
	return out
}

// 'start: false' stops a group in order, after the one that needs it. That is no fault, no command starts them, and
// the remedy does.
func TestStartFalse(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("demo")
	running := strings.Replace(y.file("demo", "app", "db", "web"), "  app:\n", "  app:\n    after: db\n", 1)
	stopped := strings.Replace(running, "  db:\n", "  db:\n    start: false\n", 1)
	y.apply(running)
	y.runs("app")
	y.runs("web")

	a := y.leading().must(control.Operation{Kind: "apply-check", Text: stopped})
	if want := []string{"revoke app", "stop app", "revoke db", "stop db"}; !slices.Equal(steps(a), want) ||
		!slices.Contains(a.Changes, "group db is kept stopped (start: false)") {
		t.Errorf("the dry run: %q, %q", steps(a), a.Changes)
	}
	y.apply(stopped)
	var st control.Status
	eventually(t, patience, "both are stopped, and all is well", func() bool {
		var err error
		st, err = y.leading().cli.Status(within(t, patience))
		return err == nil && st.State == control.StateOK && st.Groups[0].State == "stopped" && st.Groups[1].State == "stopped"
	})
	for i, code := range []reason.Code{reason.NeedsStartFalse, reason.GroupStartFalse} {
		if g := st.Groups[i]; g.Wanted != "stopped" || g.Reason.Code != string(code) {
			t.Errorf("%+v", g)
		}
	}
	if got := y.addresses(); len(st.Troubles) > 0 || !slices.Equal(got, []string{y.address(2).String()}) {
		t.Errorf("troubles %+v, addresses %q", st.Troubles, got)
	}
	if c, err := y.follower().cli.Config(within(t, patience), 0); err != nil || c.Source != stopped {
		t.Errorf("the file in force: %v\n%s", err, c.Source)
	}
	if w, err := y.follower().cli.Why(within(t, patience), "app"); err != nil || !strings.Contains(fmt.Sprint(w), "'start: false' from group db") {
		t.Errorf("why app: %v, %+v", err, w)
	}
	f, err := y.leading().cli.Simulate(within(t, patience), control.SimulateQuery{Lose: []string{y.runs("web").name}, Proof: control.ProofGiven})
	if err != nil || len(f.Steps) == 0 || slices.ContainsFunc(f.Steps, func(s control.Step) bool { return s.Group == "db" || s.Group == "app" }) {
		t.Errorf("the loss of a node: %v, %+v", err, f.Steps)
	}
	for _, kind := range []string{"group-start", "group-move", "group-restart"} {
		for _, group := range []string{"db", "app"} {
			_, err := y.follower().operate(control.Operation{Kind: kind, Group: group})
			var e *control.Error
			if !errors.As(err, &e) || e.Exit() != control.ExitRefused || !strings.Contains(e.Action, "'start: false' from group db") {
				t.Errorf("%s %s: %v", kind, group, err)
			}
		}
	}

	// What a stopped group lacks refuses no file, until it is to run.
	at := strings.LastIndex(stopped[:strings.Index(stopped, "  web:")], serviceNIC)
	lacking := stopped[:at] + "eno9" + stopped[at+len(serviceNIC):]
	if a := y.apply(lacking); len(a.Steps) > 0 || !strings.Contains(strings.Join(a.Notes, "\n"), "eno9 does not exist") ||
		!slices.Equal(a.Changes[:1], []string{"group db has changed resources: ip:" + y.address(1).Addr().String() + " changes (interface)"}) {
		t.Errorf("%+v", a)
	}
	_, err = y.leading().operate(control.Operation{Kind: "apply", Text: strings.Replace(lacking, "    start: false\n", "", 1)})
	if err == nil || !strings.Contains(err.Error(), "no node can run group db") {
		t.Errorf("it is to run, and cannot: %v", err)
	}

	y.apply(running)
	y.runs("db")
	y.runs("app")
	y.nobodyFenced()
}
