package ocf

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
)

// TestStopSucceedsAfterImpossibleStart checks that a start that cannot succeed on this node reports the cause,
// and that the following stop succeeds. Nothing is running, so there is no reason to fence the node.
func TestStopSucceedsAfterImpossibleStart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cases string
		mode  os.FileMode
		want  string
	}{
		"no run bit":                 {"", 0o644, "is not executable: run 'chmod +x"},
		"not installed":              {"start | stop | monitor | validate-all) exit 5 ;;", 0o755, "validate-all exited with code 5 (required software is not installed on this node)"},
		"not installed, no validate": {"validate-all) exit 3 ;; start | stop | monitor) exit 5 ;;", 0o755, "start exited with code 5"},
		"not configured":             {"start | stop | monitor | validate-all) echo ocf-exit-reason:no config >&2; exit 6 ;;", 0o755, "(the agent rejects its configuration): no config"},
		"wrong here":                 {"start | stop | monitor) exit 2 ;;", 0o755, "start exited with code 2 (the parameters are invalid on this node)"},
		"no permission":              {"start | stop | monitor) exit 4 ;;", 0o755, "start exited with code 4 (insufficient permissions)"},
		"a program is missing":       {"start | stop | monitor) nope-ctl; exit ;;", 0o755, "start exited with code 127 (a program could not be run)"},
		"a library is missing":       {"start | stop | monitor) . /nope/functions ;;", 0o755, "start exited with code 2"},
		"an error, and a good stop":  {"start | monitor) exit 1 ;; stop) exit 0 ;;", 0o755, "start exited with code 1 (generic error)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t)
			a := s.installAgent(c.cases, portParam)
			if err := os.Chmod(a.path, c.mode); err != nil {
				t.Fatal(err)
			}
			checkError(t, "start", a.Start(wait.Context(s.t, time.Minute), 1, false), c.want)
			checkError(t, "stop", a.Stop(wait.Context(s.t, time.Minute)), "")
		})
	}
}

// TestExamine checks that Examine reports the problems that Start would report, without starting the service.
func TestExamine(t *testing.T) {
	t.Parallel()
	secret := state.Param{Name: "password", File: "/nope/secret"}
	for name, c := range map[string]struct {
		cases        string
		mode         os.FileMode
		params       []state.Param
		want         string
		sure, absent bool
	}{
		"all well":        {"", 0o755, []state.Param{portParam}, "", false, false},
		"no run bit":      {"", 0o644, []state.Param{portParam}, "is not executable", true, false},
		"a parameter":     {"", 0o755, nil, "requires the parameter 'port'", true, false},
		"a secret":        {"", 0o755, []state.Param{portParam, secret}, "parameter 'password' of ocf:test:Fake: password file cannot be opened", true, true},
		"its own opinion": {"validate-all) exit 5 ;;", 0o755, []state.Param{portParam}, "validate-all exited with code 5", false, true},
	} {
		s := newFixture(t)
		a := s.installAgent(c.cases, c.params...)
		if err := os.Chmod(a.path, c.mode); err != nil {
			t.Fatal(err)
		}
		o := a.Examine(wait.Context(s.t, time.Minute))
		if (o == nil) != (c.want == "") ||
			o != nil && (!strings.Contains(o.Text, c.want) || o.Sure != c.sure || o.Absent != c.absent) {
			t.Errorf("%s: %+v", name, o)
		}
		if s.readFile("pid") != "" {
			t.Errorf("%s: Examine started the service", name)
		}
	}
}
