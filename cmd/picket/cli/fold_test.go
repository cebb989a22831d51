package cli

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/terminal"
	"github.com/picket-ha/picket/internal/report/events"
)

// crowdedStatus returns the status of a cluster in which 20 groups are held and 57 are running.
func crowdedStatus() control.Status {
	s := cannedStatus()
	held, runs := s.Groups[1], s.Groups[0]
	if held.State != "held" {
		held, runs = runs, held
	}
	s.Groups, s.Troubles[0].Groups, s.Brief = nil, nil, nil
	for i := range 77 {
		g := runs
		if i >= 57 {
			g = held
			s.Troubles[0].Groups = append(s.Troubles[0].Groups, fmt.Sprintf("app-%02d", i))
		}
		g.Name = fmt.Sprintf("app-%02d", i)
		g.Addresses = []string{fmt.Sprintf("192.168.60.%d", 100+i)}
		g.Resources = []control.ResourceStatus{{ID: fmt.Sprintf("ip:192.168.60.%d", 100+i), Kind: "ip"}, {ID: "systemd:" + g.Name, Kind: "systemd"}}
		s.Groups = append(s.Groups, g)
	}
	return s
}

// TestManyGroups checks that similar groups share one row, that groups with problems come first, and that --all
// prints a row for each group.
func TestManyGroups(t *testing.T) {
	got := colorize(fitToWidth(renderStatus(withHeadlines(crowdedStatus()), testTime(1), false), defaultWidth), nil)
	checkConsoleText(t, got)
	checkGolden(t, "status_crowded.txt", got)
	if n := strings.Count(colorize(fitToWidth(renderStatus(withHeadlines(crowdedStatus()), testTime(1), true), defaultWidth), nil), "\napp-"); n != 77 {
		t.Errorf("status --all has %d group rows, want 77", n)
	}
}

// TestTerminalWidths checks that every terminal width shows the same words, that no line is too long, and that
// a wider terminal never needs more lines.
func TestTerminalWidths(t *testing.T) {
	text := renderStatus(withHeadlines(crowdedStatus()), testTime(1), false)
	words, before := strings.Fields(colorize(fitToWidth(text, defaultWidth), nil)), 1000
	for n := 60; n <= maxWidth; n += 20 {
		lines := strings.Split(colorize(fitToWidth(text, n), nil), "\n")
		longest := len(slices.MaxFunc(lines, func(a, b string) int { return len(a) - len(b) }))
		if longest > n || longest < n-20 || len(lines) > before || !slices.Equal(strings.Fields(strings.Join(lines, " ")), words) {
			t.Errorf("wrong wrapping at %d columns: got %d lines (%d at the previous width):\n%s", n, len(lines), before, strings.Join(lines, "\n"))
		}
		before = len(lines)
	}
}

// TestWatchOnTerminal checks that "status --watch" fits its terminal, shows the problem at the top, and does
// not clear the scrollback.
func TestWatchOnTerminal(t *testing.T) {
	sock := filepath.Join(t.TempDir(), "p.sock")
	_, stop, err := startFakeDaemon(sock, control.StateDegraded)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	keys, screen := terminal.Open(t)
	if err := unix.IoctlSetWinsize(int(screen.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 12, Col: 64}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := newRunner(strings.NewReader(""), screen, io.Discard, Hooks{})
	r.getenv = func(string) string { return "" }
	done := make(chan int, 1)
	go func() { done <- r.run(ctx, []string{"--socket", sock, "status", "--watch", "--every", "100ms"}) }()
	shown := ""
	for buf := make([]byte, 4096); !strings.HasSuffix(shown, leaveAltScreen); {
		n, err := keys.Read(buf)
		if err != nil {
			t.Fatal(err)
		}
		if shown += string(buf[:n]); strings.Count(shown, clearScreen) > 1 {
			cancel()
		}
	}
	if exit := <-done; exit != 0 || !strings.HasPrefix(shown, enterAltScreen) || strings.Contains(shown, "\x1b[3J") {
		t.Errorf("exit %d: %q", exit, shown)
	}
	frame := strings.Split(strings.Split(shown, clearScreen)[1], "\r\n")
	if len(frame) > 12 || !strings.Contains(frame[0]+frame[1], "web") || slices.ContainsFunc(frame, func(l string) bool { return len(l) > 64 }) {
		t.Errorf("%q", frame)
	}
}

// TestFoldEvents checks that repeated failed attempts, and identical events of many groups, are combined.
func TestFoldEvents(t *testing.T) {
	log := events.NewEventLog(1000)
	second := 0
	add := func(kind, subject string, step state.Step, why reason.Reason, format string, args ...any) {
		e := control.NewEvent(kind, why)
		e.Time, e.Node, e.Step = testTime(0).Add(time.Duration(second)*time.Second), subject, string(step)
		e.Text = fmt.Sprintf(format, args...)
		if kind == "group" || kind == "resource" {
			e.Node, e.Group = "", subject
		}
		log.Append(e)
	}
	var none reason.Reason
	noAnswer := reason.New(reason.FenceAttemptFailed, "outcome", "failed", "why", "the BMC does not answer")
	for n := 1; n <= 4; n++ {
		add("fence", "alpha", state.StepPowerOff, none, "attempt %d: %s powers it off with ipmi-1", n, []string{"beta", "gamma"}[n%2])
		add("fence", "alpha", state.StepPowerFailed, noAnswer, "attempt %d ended: failed, identity unproven, in 5.00%ds; the BMC does not answer", n, n)
		second += 10
	}
	add("fence", "alpha", state.StepPowerOff, none, "attempt 5: beta powers it off with ipmi-1")
	add("fence", "alpha", "", none, "attempt 5 ended: off, identity matched, in 41ms")
	for _, why := range []string{"it is locked", "it is locked", "it is full", "it is locked"} {
		second++
		add("group", "db", state.StepGrant, reason.New(reason.PreferredNode), "group db granted to node%d at epoch %d: it is preferred", second%2, second)
		add("resource", "db", "", none, "acquiring script db")
		add("group", "db", "", reason.New(reason.StartFailedHere, "why", why), "group db failed to start on node%d: %s", second%2, why)
	}
	for i := range 20 {
		add("group", fmt.Sprintf("app-%02d", i), "", reason.New(reason.GroupRuns), "group app-%02d runs on node%d", i, 1+i/19)
	}
	add("group", "db", "", reason.New(reason.GroupRuns), "group db runs on node3")
	add("group", "db", "", reason.New(reason.StartFailedHere, "why", "it is locked"), "group db failed to start on node1: it is locked")
	var list []control.Event
	for _, e := range log.All() {
		list = append(list, *e)
	}
	var got []string
	for _, e := range combineSimilarEvents(list) {
		got = append(got, e.Text)
	}
	checkGolden(t, "events_folded.txt", strings.Join(got, "\n")+"\n")
}
