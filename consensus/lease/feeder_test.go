package lease

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestFeeder checks sequences of operations on a Feeder. Each step is a command and a time in milliseconds.
// "may" and "not" assert whether the grant for a renewal sent at that time may feed the watchdog. "freely" and
// "bound" assert whether it may be fed without a grant.
func TestFeeder(t *testing.T) {
	for name, steps := range map[string]string{
		"not open: nothing feeds":                                 "not 5; bound",
		"held: only a renewal sent after everything that feeds":   "hold 100; not 99; not 100; may 101",
		"fed: the same grant feeds once":                          "hold 100; may 150; fed 160; not 150; not 160; may 161",
		"fed late: what was sent before the write returned":       "hold 100; may 150; fed 900; not 890; not 900; may 901",
		"an old grant that comes after a newer one":               "hold 100; may 300; fed 310; not 200",
		"a second hold changes nothing":                           "hold 100; may 150; fed 160; hold 170; not 160; may 161; since 100",
		"free: no grant is needed, and none counts":               "free 50; freely; not 60; fed 70; freely",
		"free, then held: a grant from before does not feed":      "free 50; fed 80; hold 100; bound; not 90; not 100; may 101; since 100",
		"held, then free, then held again":                        "hold 100; free 200; freely; not 250; fed 260; hold 300; bound; not 280; may 301; since 300",
		"inherited: fed by the process before up to now":          "inherit 40; bound; not 39; not 40; may 41; since 40",
		"closed: nothing feeds any more":                          "hold 100; close 0; not 200; bound",
		"a reading that is older than one before moves nothing":   "hold 100; fed 300; fed 200; not 250; may 301",
		"readings below zero: the zero of a clock is arbitrary":   "hold -500; not -501; may -499; fed -400; not -450; may -399",
		"held right after a feeding of a later reading than hold": "free 50; fed 120; hold 110; not 115; not 120; may 121",
	} {
		t.Run(name, func(t *testing.T) {
			var f Feeder
			for _, step := range strings.Split(steps, "; ") {
				var verb string
				var ms int
				_, _ = fmt.Sscanf(step, "%s %d", &verb, &ms)
				at, ok := time.Duration(ms)*time.Millisecond, true
				switch verb {
				case "hold":
					f.EnterGrantedMode(at)
				case "inherit":
					f.InheritOpenDevice(at)
				case "free":
					f.EnterFreeMode(at)
				case "close":
					f.Close()
				case "fed":
					f.RecordFeed(at)
				case "may":
					ok = f.MayFeed(at) && f.Mode() == ModeGranted
				case "not":
					ok = !f.MayFeed(at)
				case "freely":
					ok = f.MayFeedFreely() && f.Mode() == ModeFree
				case "bound":
					ok = !f.MayFeedFreely()
				case "since":
					s, held := f.GrantedModeSince()
					ok = held && s == at
				}
				if !ok {
					t.Errorf("step %s failed in mode %s", step, f.Mode())
				}
			}
			if _, held := f.GrantedModeSince(); held != (f.Mode() == ModeGranted) {
				t.Error("GrantedSince does not report a time exactly when the mode is ModeGranted")
			}
		})
	}
}

// TestLastFeedIsBounded checks step 2 of the proof of the watchdog bound. However long the loop is delayed
// between a grant and its write, the last feed happens at most one timeout after the newest granted renewal was
// sent, or else the machine has already been reset.
func TestLastFeedIsBounded(t *testing.T) {
	const tw = 3000 * time.Millisecond
	for _, pause := range []time.Duration{0, 10 * ms, 700 * ms, 2500 * ms, 2999 * ms, 3500 * ms, 9000 * ms} {
		var f Feeder
		f.EnterGrantedMode(0)
		fed, newest := time.Duration(0), time.Duration(0)
		for sent := 10 * ms; sent < 60_000*ms; sent += 137 * ms {
			if at := sent + pause; f.MayFeed(sent) && at < fed+tw {
				fed, newest = at, sent
				f.RecordFeed(at)
			}
		}
		if fed > newest+tw {
			t.Errorf("delayed by %v: the watchdog was fed at %v, too late for a renewal sent at %v", pause, fed, newest)
		}
	}
}
