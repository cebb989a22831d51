package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/tempdir"
)

var update = flag.Bool("update", false, "rewrite the golden files and scripts")

func TestMain(m *testing.M) {
	tempdir.UseShort()
	completeTimeout = time.Minute // A busy machine must not cause timeouts in the tests.
	slowStatusDelay = time.Hour
	testscript.Main(m, map[string]func(){"picket": func() {
		os.Exit(Run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr, testHooks()))
	}})
}

// TestScripts runs the scripts in testdata/script. They can use these commands in addition to those of
// testscript:
//
//	daemon [STATE]           serve a fake daemon on $SOCK; STATE is ok, degraded or no-quorum
//	exits CODE ARGS [<FILE]  run picket and expect this exit code; stdout and stderr can be matched afterwards
//
// picket runs inside the test process, because starting a process for each of about 200 commands takes most of
// a minute. The scripts therefore share the working directory and must run sequentially.
func TestScripts(t *testing.T) {
	dir, err := filepath.Abs("testdata/script")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir()) // This also restores the working directory when the test ends.
	testscript.RunT(serialT{t}, testscript.Params{
		Dir:           dir,
		UpdateScripts: *update,
		Setup: func(e *testscript.Env) error {
			e.Setenv("SOCK", filepath.Join(e.WorkDir, "p.sock"))
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"daemon": func(ts *testscript.TestScript, _ bool, args []string) {
				_, stop, err := startFakeDaemon(ts.Getenv("SOCK"), append(args, control.StateOK)[0])
				ts.Check(err)
				ts.Defer(func() { ts.Check(stop()) })
			},
			"exits": exitsCommand,
		},
	})
}

// exitsCommand implements the script command "exits".
func exitsCommand(ts *testscript.TestScript, _ bool, args []string) {
	stdin := ""
	if file, ok := strings.CutPrefix(args[len(args)-1], "<"); ok {
		stdin, args = ts.ReadFile(file), args[:len(args)-1]
	}
	want, args := args[0], args[1:]
	ts.Check(os.Chdir(ts.MkAbs(".")))
	r := newRunner(strings.NewReader(stdin), ts.Stdout(), ts.Stderr(), testHooks())
	r.getenv = ts.Getenv
	node := filepath.Join(ts.Getenv("WORK"), "etc", "node.yaml")
	got := r.run(context.Background(), append([]string{"--socket", ts.Getenv("SOCK"), "--config", node}, args...))
	if strconv.Itoa(got) != want {
		ts.Fatalf("picket %q exited with %d, want %s: %s", args, got, want, ts.Stderr())
	}
}

// serialT is a testscript.T that runs scripts sequentially.
type serialT struct{ *testing.T }

func (serialT) Parallel() {}

func (serialT) Verbose() bool { return testing.Verbose() }

func (s serialT) Run(name string, f func(testscript.T)) {
	s.T.Run(name, func(t *testing.T) { f(serialT{t}) })
}

// checkGolden compares got with the named file in testdata. With -update it rewrites the file.
func checkGolden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(want), got); d != "" {
		t.Errorf("%s (-want +got):\n%s", path, d)
	}
}

// checkConsoleText checks that s is printable ASCII, fits in 80 columns and has no trailing spaces.
func checkConsoleText(t *testing.T, s string) {
	t.Helper()
	for _, l := range strings.Split(s, "\n") {
		if len(l) > defaultWidth {
			t.Errorf("%d columns: %s", len(l), l)
		}
		if strings.TrimRight(l, " ") != l {
			t.Errorf("trailing blanks: %q", l)
		}
		for _, c := range []byte(l) {
			if c < ' ' || c > '~' {
				t.Errorf("byte %q in %q is not printable ASCII", c, l)
			}
		}
	}
}

// testTime returns the time sec seconds after the fixed reference time of the canned data.
func testTime(sec int) time.Time { return time.Date(2026, 3, 4, 3, 0, sec, 0, time.UTC) }

func TestRenderStatus(t *testing.T) {
	now := testTime(0).Add(400 * time.Millisecond)
	healthy := cannedStatus()
	healthy.State, healthy.Conditions, healthy.Troubles = control.StateOK, nil, nil
	healthy.Nodes[1] = healthy.Nodes[0]
	healthy.Nodes[1].Name, healthy.Nodes[1].AgeMS = "node2", 80
	healthy.Nodes[2].Behind = nil
	healthy.Groups = healthy.Groups[1:]
	alone := cannedStatus()
	alone.State, alone.Source, alone.AgeMS, alone.Leader = control.StateNoQuorum, control.SourceStale, 41_000, ""
	alone.Quorum = control.Quorum{Voters: 3, Reachable: 1}
	alone.Conditions = []control.Condition{{
		Code:     "NO_QUORUM",
		Severity: "critical",
		Since:    testTime(-41),
		Text:     "no quorum: 1 of 3 voters can be reached",
		Action:   "bring back enough of the missing nodes to restore quorum",
	}}
	alone.Troubles = []control.Trouble{
		{
			Groups: []string{"db", "web"},
			State:  control.TroubleUnknown,
			Code:   "NO_QUORUM",
			Action: alone.Conditions[0].Action,
			Impact: "not running on node1",
			Cause:  alone.Conditions[0].Text + "; node1 cannot tell what is running on other nodes",
		},
	}
	for i := range alone.Nodes {
		alone.Nodes[i].Source = control.SourceStale
	}
	alone.Groups[0].Source = control.SourceStale
	many := cannedStatus()
	for i := range 12 {
		many.Conditions = append(many.Conditions, control.Condition{Code: "LINK_LATE", Text: fmt.Sprintf("link node%d:eth0 is late", i), Severity: "warning"})
	}
	hostile := cannedStatus()
	hostile.Cluster, hostile.Groups[0].Reason.Text, hostile.Nodes[0].Name = "p\x1b]0;x\a", "a\nb\tc\u202e", ""
	for name, s := range map[string]control.Status{"healthy": healthy, "degraded": cannedStatus(), "no_quorum": alone, "many": many, "hostile": hostile, "empty": {}} {
		t.Run(name, func(t *testing.T) {
			got := colorize(fitToWidth(renderStatus(withHeadlines(s), now, false), defaultWidth), nil)
			checkConsoleText(t, got)
			checkGolden(t, "status_"+name+".txt", got)
		})
	}
	js, _ := json.MarshalIndent(cannedStatus(), "", "  ")
	checkGolden(t, "status.json", string(js)+"\n")
}

func TestRenderOthers(t *testing.T) {
	now := testTime(60)
	for name, got := range map[string]string{
		"why.txt":      renderWhy(cannedWhy(), now),
		"why_node.txt": renderWhy(control.Explanation{Subject: "node3", Kind: "node", Verdict: "node3 is a witness", Code: "NODE_WITNESS"}, now),
		"fences.txt":   renderFences(cannedFences(), now),
		"drills.txt":   renderFences(cannedDrills(), now),
		"nofences.txt": renderFences(nil, now),
		"devices.txt":  renderDevices(cannedStatus().Nodes),
		"explain.txt":  renderCode(reason.Explain(reason.FenceUnproven)),
	} {
		got = colorize(fitToWidth(got, defaultWidth), nil)
		checkConsoleText(t, got)
		checkGolden(t, name, got)
	}
	checkConsoleText(t, fitToWidth(renderCodes(reason.All()), defaultWidth))
	for _, c := range []struct {
		d    time.Duration
		want string
	}{{-1, "?"}, {0, "0.0s"}, {400 * time.Millisecond, "0.4s"}, {12 * time.Second, "12s"}, {90 * time.Second, "1m"}, {3 * time.Hour, "3h"}, {72 * time.Hour, "3d"}} {
		if got := formatAge(c.d); got != c.want {
			t.Errorf("age(%v) = %s, want %s", c.d, got, c.want)
		}
	}
}

// TestHelp checks that every command has a short description, and compares the help of all commands with a
// golden file.
func TestHelp(t *testing.T) {
	var buf bytes.Buffer
	r := newRunner(strings.NewReader(""), &buf, &buf, testHooks())
	var walk func(c *cobra.Command)
	var all strings.Builder
	walk = func(c *cobra.Command) {
		if c.Name() == "help" || c.Name() == "completion" {
			return
		}
		if c.Short == "" {
			t.Errorf("%s has no short help", c.CommandPath())
		}
		buf.Reset()
		c.SetOut(&buf)
		if err := c.Help(); err != nil {
			t.Error(err)
		}
		all.WriteString("$ " + c.CommandPath() + " --help\n" + buf.String() + "\n")
		for _, k := range c.Commands() {
			walk(k)
		}
	}
	walk(r.rootCommand())
	checkGolden(t, "help.txt", all.String())
}

// TestConfirmAtTerminal checks that "picket fence confirm" sends its operation only if the user gives the
// correct node name and a reason.
func TestConfirmAtTerminal(t *testing.T) {
	b, sock := serveFakeDaemon(t, control.StateOK)
	for _, c := range []struct {
		name, typed, flags string
		exit               int
		out                string
	}{
		{"both typed", "node2\ncords pulled\n", "", 0, `reason="cords pulled" confirm=node2`},
		{"wrong name", "node1\ncords pulled\n", "", 4, "'node1' does not match the node name 'node2'"},
		{"yes is not a name", "yes\n", "", 4, "canceled:"},
		{"nothing", "", "", 4, "canceled:"},
		{"no reason", "node2\n\n", "", 4, "a reason is required"},
		{"name by flag", "cords pulled\n", "--confirm=node2", 0, `reason="cords pulled"`},
		{"wrong flag", "cords pulled\n", "--confirm=node3", 4, "'node3' does not match the node name 'node2'"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out, errs bytes.Buffer
			r := newRunner(strings.NewReader(c.typed), &out, &errs, Hooks{})
			r.stdinIsTerminal = func() bool { return true }
			args := append([]string{"--socket", sock, "fence", "confirm", "node2"}, strings.Fields(c.flags)...)
			b.lastOp.Store(nil)
			if exit := r.run(context.Background(), args); exit != c.exit || !strings.Contains(out.String()+errs.String(), c.out) {
				t.Errorf("exit %d\n%s%s", exit, &out, &errs)
			}
			if sent := b.lastOp.Load() != nil; sent != (c.exit == 0) {
				t.Errorf("sent: %v", sent)
			}
		})
	}
}

// TestFollowEndsOnInterrupt checks that an interrupt ends "events --follow" and "status --watch" with exit code
// 0.
func TestFollowEndsOnInterrupt(t *testing.T) {
	sock := filepath.Join(t.TempDir(), "p.sock")
	_, stop, err := startFakeDaemon(sock, control.StateOK)
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{"events --follow", "events --follow --json", "status --watch --every 100ms"} {
		ctx, cancel := context.WithCancel(context.Background())
		w := &cancelingWriter{lines: 3, cancel: cancel}
		if exit := Run(ctx, append([]string{"--socket", sock}, strings.Fields(args)...), nil, w, &bytes.Buffer{}, Hooks{}); exit != 0 {
			t.Errorf("%s: exit %d", args, exit)
		}
		cancel()
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}

// TestStatusOfHungDaemon checks that the user gets a warning if the daemon is hung. The kernel still accepts
// connections for such a daemon.
func TestStatusOfHungDaemon(t *testing.T) {
	defer func(d time.Duration) { slowStatusDelay = d }(slowStatusDelay)
	slowStatusDelay = time.Millisecond
	sock := filepath.Join(t.TempDir(), "p.sock")
	l, err := net.Listen("unix", sock)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var stderr bytes.Buffer
	interrupts := io.MultiWriter(&stderr, &cancelingWriter{cancel: cancel})
	Run(ctx, []string{"--socket", sock, "status"}, nil, io.Discard, interrupts, Hooks{})
	if first, _, _ := strings.Cut(stderr.String(), "\n"); !strings.Contains(first, "may be hung") {
		t.Errorf("the first line of stderr does not contain \"may be hung\": %s", &stderr)
	}
}

// cancelingWriter calls cancel once it has received all but one of the given number of lines.
type cancelingWriter struct {
	lines  int
	cancel func()
}

func (c *cancelingWriter) Write(p []byte) (int, error) {
	if c.lines -= bytes.Count(p, []byte("\n")); c.lines <= 1 {
		c.cancel()
	}
	return len(p), nil
}
