package resources

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestScenarios checks the runner against the golden files in testdata/runner. Each command accepts
// at=DURATION, which defaults to the time of the previous command. Most commands print the resulting requests
// and the state of the group.
//
//	new [parallel]    create a runner with a start timeout of 10s and a stop timeout of 8s;
//	                  each input line is a resource: NAME [MONITOR] [KEY=VALUE...]
//	                  keys: rev, start, stop, patience, deep (DEPTH/INTERVAL[/TIMEOUT]),
//	                  check (RISE/FALL[/SERVICE...]), precondition (RISE/FALL)
//	start [epoch=N] [adopt]
//	stop
//	restart id=NAME
//	update            replace the resources with those in the input
//	done seq=N [err="..."] [advancing] [unsure] [unasked] [patience=DURATION] [settles=DURATION]
//	tick
//	next              call Tick at the time that NextTick returns
//	unknown           call MarkUnknown
//	hurry by=DURATION call ExpediteStop
//	check in=DURATION call ScheduleMonitorsWithin
//	added             call SetAdded with the resources in the input
//	try id=NAME       call TryStartAdded
//	lengthen n=N      call SetStartTimeoutFactor and print StartTimedOut
//	failures          print MonitorFailures
//	lacks             print Problem
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/runner", func(t *testing.T, path string) {
		var r *Runner
		var now time.Duration
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.HasArg("at") {
				var at string
				d.ScanArgs(t, "at", &at)
				now = parseDuration(t, at)
			}
			var reqs []Request
			switch d.Cmd {
			case "new":
				r, now = NewRunner("web", parseSpecs(t, d.Input), 10*time.Second, 8*time.Second), 0
				r.SetParallel(d.HasArg("parallel"))
			case "added":
				var list []ids.Resource
				for _, s := range parseSpecs(t, d.Input) {
					list = append(list, s.ID)
				}
				r.SetAdded(list)
			case "try":
				var id string
				d.ScanArgs(t, "id", &id)
				reqs = r.TryStartAdded(now, ids.Resource(id))
			case "restart":
				var id string
				d.ScanArgs(t, "id", &id)
				if !r.Restart(now, ids.Resource(id)) {
					return "no\n"
				}
			case "start":
				var epoch uint64 = 7
				d.MaybeScanArgs(t, "epoch", &epoch)
				reqs = r.Start(now, ids.Epoch(epoch), d.HasArg("adopt"))
			case "lengthen":
				n := 0
				d.ScanArgs(t, "n", &n)
				r.SetStartTimeoutFactor(n)
				return fmt.Sprintf("late=%v\n", r.StartTimedOut())
			case "stop":
				reqs = r.Stop(now)
			case "tick":
				reqs = r.Tick(now)
			case "next":
				now = max(now, r.NextTick())
				reqs = r.Tick(now)
			case "hurry":
				var by string
				d.ScanArgs(t, "by", &by)
				reqs = r.ExpediteStop(now, parseDuration(t, by))
			case "unknown":
				r.MarkUnknown(now)
			case "check":
				var in string
				d.ScanArgs(t, "in", &in)
				r.ScheduleMonitorsWithin(now, parseDuration(t, in))
			case "update":
				r.Update(now, parseSpecs(t, d.Input))
			case "done":
				var seq uint64
				var err string
				d.ScanArgs(t, "seq", &seq)
				d.MaybeScanArgs(t, "err", &err)
				patience, settles := "0s", "0s"
				d.MaybeScanArgs(t, "patience", &patience)
				d.MaybeScanArgs(t, "settles", &settles)
				reqs = r.HandleResult(now, Result{
					Seq:       seq,
					Group:     "web",
					Err:       err,
					Advancing: d.HasArg("advancing"),
					Unsure:    d.HasArg("unsure"),
					Unasked:   d.HasArg("unasked"),
					StartInfo: StartInfo{Patience: parseDuration(t, patience), Settles: parseDuration(t, settles)},
				})
			case "lacks":
				l, ok := r.Problem(now)
				if !ok {
					return "nothing\n"
				}
				unasked := map[bool]string{true: ", unasked"}[l.Unasked]
				return fmt.Sprintf("%s of %s since %v, failed=%v%s: %s\n", l.Op, l.ID, l.Since, l.Failed, unasked, l.Err)
			case "failures":
				var b strings.Builder
				for _, f := range r.MonitorFailures() {
					fmt.Fprintf(&b, "%s %s: %s\n", f.ID, f.State, f.Err)
				}
				return b.String()
			default:
				t.Fatalf("%s: verb %q is not known", path, d.Cmd)
			}
			return formatState(r, now, reqs)
		})
	})
}

func parseDuration(t *testing.T, s string) time.Duration {
	d, err := time.ParseDuration(s)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func parseSpecs(t *testing.T, input string) []Spec {
	var out []Spec
	for line := range strings.Lines(input) {
		f := strings.Fields(line)
		s := Spec{ID: ids.Resource(f[0])}
		for _, w := range f[1:] {
			k, v, keyed := strings.Cut(w, "=")
			switch {
			case !keyed:
				s.Monitor = parseDuration(t, w)
			case k == "rev":
				s.Rev = uint64(parseDuration(t, v+"ns"))
			case k == "start":
				s.StartTimeout = parseDuration(t, v)
			case k == "stop":
				s.StopTimeout = parseDuration(t, v)
			case k == "patience":
				s.MonitorTimeout = parseDuration(t, v)
			case k == "deep":
				p := strings.Split(v+"/0s", "/")
				s.Deep = append(s.Deep, DeepCheck{int(parseDuration(t, p[0]+"ns")), parseDuration(t, p[1]), parseDuration(t, p[2])})
			case k == "check", k == "precondition":
				p := strings.Split(v, "/")
				s.Check = &CheckSpec{Rise: int(parseDuration(t, p[0]+"ns")), Fall: int(parseDuration(t, p[1]+"ns")), Precondition: k == "precondition"}
				for _, id := range p[2:] {
					s.Check.Services = append(s.Check.Services, ids.Resource(id))
				}
			default:
				t.Fatalf("key %s is not known", k)
			}
		}
		out = append(out, s)
	}
	return out
}

func formatState(r *Runner, now time.Duration, reqs []Request) string {
	var b strings.Builder
	for _, q := range reqs {
		fmt.Fprintf(&b, "-> #%d %s %s epoch=%d timeout=%v", q.Seq, q.Op, q.Resource, q.Epoch, q.Timeout)
		if q.Rev != 0 {
			fmt.Fprintf(&b, " rev=%d", q.Rev)
		}
		if q.Depth != 0 {
			fmt.Fprintf(&b, " depth=%d", q.Depth)
		}
		if q.Adopt {
			b.WriteString(" adopt")
		}
		if q.Ends != 0 {
			fmt.Fprintf(&b, " ends=#%d", q.Ends)
		}
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, "%v %s:", now, r.Phase())
	for _, s := range r.Resources() {
		fmt.Fprintf(&b, " %s=%s", s.ID, s.State)
	}
	if n := r.NextTick(); n >= 0 {
		fmt.Fprintf(&b, " next=%v", n)
	}
	b.WriteString("\n")
	if f := r.Failure(); f != "" {
		fmt.Fprintf(&b, "%s\n", f)
	}
	return b.String()
}
