package script

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// TestContradictedStatus checks which output contradicts a status action's exit code 0.
func TestContradictedStatus(t *testing.T) {
	for text, want := range map[string]bool{"appd [Not Running]": true, "appd is not currently running": true, "appd is running; its spare is not running": false, "ok": false, "": false,
		"running\nthe debugger is not running": false} {
		if st := parseLSBStatus(process.Outcome{Stdout: text}); st.contradicted != want || !st.running {
			t.Errorf("%q: %+v", text, st)
		}
	}
	if parseLSBStatus(process.Outcome{Code: 3, Stdout: "not running"}).contradicted {
		t.Error("exit code 3 with the output \"not running\" was parsed as contradictory")
	}
}

// TestExamine checks that Examine reports the problems that Start would report, without starting the service.
func TestExamine(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		text string
		mode os.FileMode
		want string
		is   resources.Obstacle
	}{
		"all well":   {lsbScript, 0o755, "", resources.Obstacle{}},
		"no run bit": {lsbScript, 0o644, "is not executable: run 'chmod +x", resources.Obstacle{Sure: true}},
		"not installed": {
			"[ -x /nope ] || exit 5\n" + lsbScript,
			0o755,
			"required software is not installed",
			resources.Obstacle{Absent: true},
		},
		"Debian's skeleton": {
			"[ -x /nope/foo ] || exit 0\n" + lsbScript,
			0o755,
			"exits with code 0 for every action: /nope/foo is not installed on this node",
			resources.Obstacle{Absent: true},
		},
		"always good": {
			strings.Replace(lsbScript, "status) ", "status) exit 0; ", 1),
			0o755,
			"is inconclusive",
			resources.Obstacle{Works: true},
		},
		"no status": {
			strings.Replace(lsbScript, "status) ", "stat) ", 1),
			0o755,
			"is inconclusive",
			resources.Obstacle{Works: true},
		},
		"it does harm": {
			"kill -9 $$; " + lsbScript,
			0o755,
			"runs the same command for every action, including the periodic 'status': kill -9 $$",
			resources.Obstacle{Sure: true},
		},
	} {
		s := newFixture(t)
		sc := s.installScript(state.StyleLSB, c.text)
		if err := os.Chmod(sc.opt.Path, c.mode); err != nil {
			t.Fatal(err)
		}
		o := sc.Examine(wait.Context(s.t, time.Minute))
		if o != nil {
			c.is.Text = o.Text
		}
		if (o == nil) != (c.want == "") ||
			o != nil && (!strings.Contains(o.Text, c.want) || *o != c.is) {
			t.Errorf("%s: %+v", name, o)
		}
		if strings.Contains(s.readFile("calls"), "start") {
			t.Errorf("%s: Examine started the service", name)
		}
	}
}
