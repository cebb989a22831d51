package heartbeat

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/picket-ha/picket/consensus/ids"
)

// scenario runs the scripts in testdata/scenarios against one receiver. The commands are:
//
//	new [interval= warn= dead=] PEER/IFACE...     create a receiver with session 1000
//	at DURATION                                   set the clock
//	beat FROM IFACE seq=N [session= boot= start= echo= gen= silent=]
//	beats FROM IFACE from=D until=D every=D ...   send a series, with seq equal to the time in ms, and tick after each
//	carrier IFACE up|down / late DURATION / paths PEER/IFACE... / config dead=
//	tick / peer NAME / peers / links / echo NAME
type scenario struct {
	receiver *receiver
	cfg      Config
	now      time.Duration
}

// ownSession is the session of the receiver in the scenarios.
const ownSession = 1000

// receiver is the receiving side of a node: a ReplayFilter in front of a Detector.
type receiver struct {
	*Detector
	filter *ReplayFilter
}

func newReceiver(session uint64, cfg Config, now time.Duration, paths []Path) *receiver {
	e := &receiver{NewDetector(cfg, now, nil), NewReplayFilter(session, cfg.Interval, cfg.Dead)}
	e.SetPaths(now, paths)
	return e
}

func (e *receiver) SetPaths(now time.Duration, paths []Path) {
	e.Detector.SetPaths(now, paths)
	var names []ids.Node
	for _, p := range paths {
		names = append(names, p.Peer)
	}
	e.filter.SetPeers(names)
}

func (e *receiver) SetConfig(cfg Config) {
	e.Detector.SetConfig(cfg)
	e.filter.SetTimings(cfg.Interval, cfg.Dead)
}

func (e *receiver) Receive(now time.Duration, iface string, b Beat) Verdict {
	if e.findLink(Path{Peer: b.From, Interface: iface}) == nil {
		return Unknown
	}
	v, _ := e.filter.Check(now, iface, b)
	if v == Accepted && !e.Detector.RecordBeat(now, iface, b) {
		return Unknown
	}
	return v
}

// TestScenarios checks the filter and the detector against the expected output in testdata/scenarios.
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/scenarios", func(t *testing.T, path string) {
		w := &scenario{cfg: Config{Interval: 200 * time.Millisecond, Warn: 500 * time.Millisecond, Dead: time.Second}}
		datadriven.RunTest(t, path, func(t *testing.T, td *datadriven.TestData) string {
			var out strings.Builder
			if td.Cmd != "run" {
				td.Fatalf(t, "unknown command %q", td.Cmd)
			}
			for line := range strings.Lines(td.Input) {
				f := strings.Fields(line)
				if len(f) == 0 || f[0] == "#" {
					continue
				}
				w.runCommand(t, &out, f[0], f[1:])
			}
			return out.String()
		})
	})
}

func (w *scenario) runCommand(t *testing.T, out *strings.Builder, verb string, args []string) {
	t.Helper()
	switch verb {
	case "new":
		args = w.parseTimings(t, args)
		w.receiver = newReceiver(ownSession, w.cfg, w.now, parsePaths(args))
	case "config":
		w.parseTimings(t, args)
		w.receiver.SetConfig(w.cfg)
	case "paths":
		w.receiver.SetPaths(w.now, parsePaths(args))
	case "at":
		w.now = parseDuration(t, args[0])
	case "beat":
		b := w.parseBeat(t, args)
		fmt.Fprintf(out, "%v %s on %s: %s\n", w.now, b.From, args[1], w.receiver.Receive(w.now, args[1], b))
	case "beats":
		w.sendBeats(t, out, args)
	case "carrier":
		w.receiver.SetCarrier(w.now, args[0], args[1] == "up")
	case "late":
		w.receiver.DiscountStall(w.now, parseDuration(t, args[0]))
	case "tick":
		w.tick(out)
	case "echo":
		fmt.Fprintf(out, "echo to %s: %d\n", args[0], w.receiver.filter.NextEchoSession(w.now, ids.Node(args[0])))
	case "peer":
		printPeer(out, w.receiver.Peer(w.now, ids.Node(args[0])))
	case "peers":
		for _, p := range w.receiver.Peers(w.now) {
			printPeer(out, p)
		}
	case "links":
		for _, l := range w.receiver.Links(w.now) {
			fmt.Fprintf(out, "%s/%s %s age %s\n", l.Peer, l.Interface, l.State, formatAge(l.Age))
		}
	default:
		t.Fatalf("unknown command %q", verb)
	}
}

func (w *scenario) tick(out *strings.Builder) {
	for _, c := range w.receiver.Tick(w.now) {
		fmt.Fprintf(out, "%v %s/%s %s -> %s age %s\n", w.now, c.Peer, c.Interface, c.From, c.To, formatAge(c.Age))
	}
}

func (w *scenario) sendBeats(t *testing.T, out *strings.Builder, args []string) {
	from, until := parseDuration(t, optionValue(args, "from")), parseDuration(t, optionValue(args, "until"))
	for w.now = from; w.now <= until; w.now += parseDuration(t, optionValue(args, "every")) {
		b := w.parseBeat(t, append(slices.Clone(args), "seq="+strconv.FormatInt(w.now.Milliseconds(), 10)))
		if v := w.receiver.Receive(w.now, args[1], b); v != Accepted {
			fmt.Fprintf(out, "%v %s on %s: %s\n", w.now, b.From, args[1], v)
		}
		w.tick(out)
	}
	w.now = until
}

// parseBeat builds a heartbeat from the arguments of a command. Scripts give sequence numbers in milliseconds.
func (w *scenario) parseBeat(t *testing.T, args []string) Beat {
	b := Beat{From: ids.Node(args[0]), Boot: "boot1", Start: 1, Session: 2000, Echo: ownSession}
	num := func(name string, to *uint64) {
		if s := optionValue(args, name); s != "" {
			n, err := strconv.ParseUint(s, 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			*to = n
		}
	}
	num("seq", &b.Seq)
	b.Seq *= uint64(time.Millisecond)
	num("session", &b.Session)
	num("start", &b.Start)
	num("echo", &b.Echo)
	num("gen", &b.Gen)
	if s := optionValue(args, "boot"); s != "" {
		b.Boot = ids.Boot(s)
	}
	if s := optionValue(args, "silent"); s != "" {
		b.Silent = []ids.Node{ids.Node(s)}
	}
	return b
}

func (w *scenario) parseTimings(t *testing.T, args []string) (rest []string) {
	for _, a := range args {
		name, value, found := strings.Cut(a, "=")
		switch {
		case !found:
			rest = append(rest, a)
		case name == "interval":
			w.cfg.Interval = parseDuration(t, value)
		case name == "warn":
			w.cfg.Warn = parseDuration(t, value)
		case name == "dead":
			w.cfg.Dead = parseDuration(t, value)
		}
	}
	return rest
}

func optionValue(args []string, name string) string {
	for _, a := range args {
		if k, v, ok := strings.Cut(a, "="); ok && k == name {
			return v
		}
	}
	return ""
}

func parseDuration(t *testing.T, s string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(s)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func parsePaths(args []string) (out []Path) {
	for _, a := range args {
		p, i, _ := strings.Cut(a, "/")
		out = append(out, Path{Peer: ids.Node(p), Interface: i})
	}
	return out
}

func formatAge(d time.Duration) string {
	if d < 0 {
		return "never"
	}
	return d.String()
}

func printPeer(out *strings.Builder, p PeerView) {
	fmt.Fprintf(out, "%s ever=%v silent=%v age=%s up=%d/%d", p.Peer, p.Ever, p.Silent, formatAge(p.Age), p.Up, p.Total)
	if p.Ever {
		fmt.Fprintf(out, " boot=%s session=%d start=%d gen=%d", p.Beat.Boot, p.Beat.Session, p.Beat.Start, p.Beat.Gen)
		if len(p.Beat.Silent) > 0 {
			fmt.Fprintf(out, " reports=%v", p.Beat.Silent)
		}
	}
	out.WriteString("\n")
}

// TestSilenceGrowsDespiteRepeatedStalls checks that an observer that is often late still measures a silence that is
// longer than Dead, such as the restart grace period, and does not count its own stalls toward it.
func TestSilenceGrowsDespiteRepeatedStalls(t *testing.T) {
	const step = 500 * time.Millisecond
	cfg := Config{Interval: 200 * time.Millisecond, Warn: 500 * time.Millisecond, Dead: time.Second}
	for _, stall := range []time.Duration{60 * time.Millisecond, 425 * time.Millisecond} {
		d := NewDetector(cfg, 0, []Path{{Peer: "b", Interface: "eth0"}})
		if !d.RecordBeat(0, "eth0", Beat{From: "b", Seq: 1}) {
			t.Fatal("the heartbeat was not accepted")
		}
		var ran time.Duration
		for now := step; now <= time.Minute; now += step {
			d.DiscountStall(now, stall)
			d.Tick(now)
			ran += step - stall
			v := d.Peer(now, "b")
			if v.Quiet < ran*3/4-cfg.Interval || v.Quiet > ran || ran >= 2*cfg.Dead && !v.Silent {
				t.Fatalf("with stalls of %v, after running for %v: the silence is %v, and Silent is %t", stall, ran, v.Quiet, v.Silent)
			}
		}
	}
}
