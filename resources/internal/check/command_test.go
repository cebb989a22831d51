package check

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/tempdir"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/proctest"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

func TestMain(m *testing.M) {
	tempdir.UseShort()
	if process.IsKeeper(os.Args) {
		os.Exit(process.RunKeeper())
	}
	os.Exit(m.Run())
}

func newCommandProber(t *testing.T, o commandOptions) commandProber {
	supervisor, err := process.NewSupervisor(process.Options{Dir: t.TempDir(), Space: t.Name() + strconv.Itoa(os.Getpid()), NoCgroup: true})
	if err != nil {
		t.Fatal(err)
	}
	return commandProber{&o, "command:web:test", kind.Node{Name: "node1", Programs: func() (*process.Supervisor, error) { return supervisor, nil }}}
}

func TestCommand(t *testing.T) {
	t.Setenv("FROM_DAEMON", "1")
	for name, tc := range map[string]struct {
		commandOptions
		wantErr string
	}{
		"literal arguments": {commandOptions{Args: []string{"test", "$A; b", "=", "$A; b"}}, ""},
		"environment":       {commandOptions{Shell: `test "$PICKET_NODE$FROM_DAEMON" = node1`}, ""},
		"exit code":         {commandOptions{Args: []string{"false"}}, "code 1"},
		"last output":       {commandOptions{Shell: `printf 'first line\nlast \033[2Jline\n'; exit 3`}, "code 3: last line"},
		"echoed argument":   {commandOptions{Shell: `f() { echo "wrong: $2"; false; }; f --password canary123`}, "wrong: ***"},
		"secret in output":  {commandOptions{Shell: `echo "cannot open postgres://a:$(echo can)ary@db"; false`}, "cannot open"},
	} {
		err := newCommandProber(t, tc.commandOptions).probe(t.Context(), ampleTime)
		if (err == nil) != (tc.wantErr == "") || err != nil && (!strings.Contains(err.Error(), tc.wantErr) || strings.Contains(err.Error(), "canary")) {
			t.Errorf("%s: got %v, want %q", name, err, tc.wantErr)
		}
	}
}

func TestCommandCannotRun(t *testing.T) {
	for name, o := range map[string]commandOptions{
		"not installed":      {Args: []string{"no-such-program"}},
		"missing script":     {Shell: t.TempDir() + "/missing --quiet"},
		"not executable":     {Args: []string{writeFile(t, "", 0o644)}},
		"writable by others": {Shell: writeFile(t, "", 0o757)},
		"unknown user":       {Shell: "true", User: "no-such-user"},
	} {
		p := newCommandProber(t, o)
		if err := p.probe(t.Context(), ampleTime); !errors.Is(err, resources.ErrNotAsked) || p.examine() == nil {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestCommandChildrenAreKilled(t *testing.T) {
	pidFile := filepath.Join(t.TempDir(), "pid")
	p := newCommandProber(t, commandOptions{Shell: "trap '' TERM; sleep 600 & echo $! >" + pidFile + "; wait"})
	// On a busy machine, the timeout can expire before the command has started its child.
	for timeout, pid := time.Second, 0; pid == 0; timeout *= 2 {
		if _, ok := errors.AsType[timeoutError](p.probe(t.Context(), timeout)); !ok || timeout > ampleTime {
			t.Fatal("the command did not time out")
		}
		if pid = readPID(pidFile); pid != 0 {
			waitForExit(t, pid)
		}
	}
}

// The runner cancels a probe when it stops the check.
func TestCommandIsKilledWhenCancelled(t *testing.T) {
	pidFile := filepath.Join(t.TempDir(), "pid")
	p := newCommandProber(t, commandOptions{Shell: "trap '' TERM; sleep 600 & echo $! >" + pidFile + "; wait"})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- p.probe(ctx, ampleTime) }()
	pid := 0
	wait.Until(t, ampleTime, "the child has started", func() bool { pid = readPID(pidFile); return pid != 0 })
	cancel()
	if <-done == nil {
		t.Error("a cancelled probe succeeded")
	}
	waitForExit(t, pid)
}

func waitForExit(t *testing.T, pid int) {
	wait.Until(t, ampleTime, "the child has been killed", func() bool { return !proctest.IsAlive(pid) })
}

// readPID returns 0 if the file has not been written yet.
func readPID(path string) int {
	text, _ := os.ReadFile(path)
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return pid
}
