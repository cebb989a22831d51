package state_test

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// TestWatchdogTiming checks that the watchdog timeout of every node is validated against the timing, and that
// the error names the node and the values.
func TestWatchdogTiming(t *testing.T) {
	const s = time.Second
	for want, change := range map[string]func(*state.Config){
		"": func(*state.Config) {},
		"lease <= watchdog timeout of n2 is violated: 5s > 4s": func(c *state.Config) { c.Nodes[1].Watchdog.Timeout = 4 * s },
		"lease <= watchdog timeout of n1 is violated: 5s > 3s": func(c *state.Config) { c.Timing.Watchdog = 3 * s },
		"restart_grace <= watchdog timeout of n1 is violated: 5.5s > 5s": func(c *state.Config) {
			c.Timing.RestartGrace = 5500 * time.Millisecond
		},
		"daemon restart time <= restart_grace - 2 x interval is violated for n1, which has a watchdog: 600ms > 599ms": func(c *state.Config) {
			c.Timing.Interval, c.Timing.Warn, c.Timing.Dead = 50*time.Millisecond, 100*time.Millisecond, 200*time.Millisecond
			c.Timing.RestartGrace = 699 * time.Millisecond
		},
		"the watchdog timeout of n1 is 0s":                               func(c *state.Config) { c.Timing.Watchdog = 0 },
		"the watchdog timeout of n2 is 5.5s: it must be whole seconds":   func(c *state.Config) { c.Nodes[1].Watchdog.Timeout = 5500 * time.Millisecond },
		"the watchdog timeout of n2 is 10m1s":                            func(c *state.Config) { c.Nodes[1].Watchdog.Timeout = 601 * s },
		"watchdog_margin is 0s: it must be more than 0":                  func(c *state.Config) { c.Timing.WatchdogMargin = 0 },
		"the pretimeout of its watchdog is 20s: it must be whole second": func(c *state.Config) { c.Nodes[1].Watchdog.Pretimeout = 20 * s },
		"watchdog_evidence is \"all\": the only valid value is any":      func(c *state.Config) { c.WatchdogEvidence = "all" },
	} {
		p, err := state.Profile("default")
		if err != nil {
			t.Fatal(err)
		}
		c := state.Config{Cluster: "prod", Timing: p, Nodes: []state.NodeConfig{{Name: "n1", Watchdog: &state.WatchdogConfig{}},
			{Name: "n2", Watchdog: &state.WatchdogConfig{Timeout: 20 * s}}, {Name: "n3"}}}
		change(&c)
		if err := state.CheckConfig(&c); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}
