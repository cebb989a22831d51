package sim

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// withDatabaseKind returns an Options.Adjust that gives the simulated database a resource type and a max_loss.
func withDatabaseKind(kind string, maxLoss int) func(*state.Config) {
	return func(c *state.Config) {
		r := &c.Groups[0].Resources[0]
		r.OCF, r.Other = nil, state.NewOther(kind, map[string]int{"max_loss": maxLoss})
	}
}

// TestStorageDrain checks which failovers wait for the drain time (rule 11). The model shows why the others need not.
func TestStorageDrain(t *testing.T) {
	const drain = 20 * time.Second
	for name, tt := range map[string]struct {
		kind    string
		maxLoss int
		beside  string // the type of another resource of the group
		waits   bool
	}{
		"synchronous":             {kind: "postgresql"},
		"behind a pool":           {kind: "postgresql", beside: state.PoolKind},
		"asynchronous":            {kind: "postgresql", maxLoss: 1 << 20, waits: true},
		"another replicated type": {kind: "drbd", waits: true},
		"beside a service":        {kind: "postgresql", beside: "service", waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(2, Options{Groups: 1, Sound: true, Replicas: true, Async: tt.maxLoss > 0, Adjust: func(c *state.Config) {
				withDatabaseKind(tt.kind, tt.maxLoss)(c)
				c.Timing.Drain = drain
				if tt.beside != "" {
					c.Groups[0].Resources = append(c.Groups[0].Resources, state.ResourceConfig{ID: "other:x", Other: state.NewOther(tt.beside, struct{}{})})
				}
			}})
			w.start()
			w.run(20 * time.Second)
			w.machine(w.ledger.head.Groups[0].Owner.Node).freeze()
			began := w.now
			outage := w.runUntil("a write is acknowledged", func() bool { return w.clients.lastAcknowledgedAt > began })
			if (outage >= drain) != tt.waits {
				w.violationf("the failover took %v with a drain time of %v, want a wait: %t", outage, drain, tt.waits)
			}
			w.reportViolations(t, 2)
		})
	}
}

// TestStorageDrainSeeds checks that random faults lose no write of a database that fails over without the drain time.
func TestStorageDrainSeeds(t *testing.T) {
	window{normal: 3, slow: 30}.run(t, func(seed uint64) bool {
		o := replicaWorldOptions(seed, 2+int(seed%2))
		o.Async, o.Unfinalized, o.Adjust = false, false, withDatabaseKind("postgresql", 0)
		return checkResult(t, seed, Run(seed, o))
	})
}

// storageDrainMutants each change which resources are exempt from the drain time.
var storageDrainMutants = []mutant{
	{"storage drain: a synchronous database waits", []sourceEdit{
		{"state/drain.go", "err == nil && options.MaxLoss == 0", "err == nil && false"}}, caughtByStorageDrain},
	{"storage drain: an asynchronous database does not wait", []sourceEdit{
		{"state/drain.go", " && options.MaxLoss == 0", ""}}, caughtByStorageDrain},
	{"storage drain: no replicated resource waits", []sourceEdit{
		{"state/drain.go", `r.Kind() != "postgresql"`, "r.Other == nil"}}, caughtByStorageDrain},
	{"storage drain: a database exempts its whole group", []sourceEdit{
		{"state/drain.go", "&& r.ToleratesLateWrites()", "&& g.Held[0].ToleratesLateWrites()"}}, caughtByStorageDrain},
	{"storage drain: the exemption applies in older log formats", []sourceEdit{
		{"state/drain.go", "c.has(ruleNoDrainForOwnCopy) && ", ""}}, caughtByState},
}
