package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// The fixed limits on starts, stops and log entries assume that each of them is expensive. Work that has just been
// observed to be cheap may exceed them, up to these amounts.
const (
	// maxAddressesInProgress is the limit for the addresses of all groups that are starting, or stopping, on one node.
	maxAddressesInProgress = 1024
	// maxFastInFlight is the limit for per-group log entries.
	maxFastInFlight = 256
)

// throughputGain is the ratio of the time for which throughput.capacity predicts to the time that it looks back.
const throughputGain = 4

// throughput records recently completed work.
type throughput struct{ recent []completedWork }

type completedWork struct {
	at     time.Duration
	amount int
}

// add records completed work, and forgets what capacity no longer needs for the given span.
func (t *throughput) add(now, span time.Duration, amount int) {
	if n := len(t.recent); n > 0 && t.recent[n-1].at == now {
		t.recent[n-1].amount += amount
		return
	}
	t.recent = slices.DeleteFunc(t.recent, func(w completedWork) bool { return now-w.at > span/throughputGain })
	t.recent = append(t.recent, completedWork{now, amount})
}

// capacity returns how much work would be completed within span at the recent rate. The result only falls as time
// passes, so it needs no wake time.
func (t *throughput) capacity(now, span time.Duration) (amount int) {
	for _, w := range t.recent {
		if now-w.at <= span/throughputGain {
			amount += throughputGain * w.amount
		}
	}
	return amount
}

// countPlainAddresses returns the number of resources if all of them are virtual IPs that need only the kernel, and
// otherwise 0. Only their costs are similar enough for one group to predict the next. Any other resource runs a
// program or waits for one.
func countPlainAddresses(list []state.ResourceConfig) int {
	for i := range list {
		if r := &list[i]; r.IP == nil || r.IP.Announce == state.AnnounceBGP {
			return 0
		}
	}
	return len(list)
}

// workBudget is the work that may begin now. A group is admitted if either of the two amounts covers it.
type workBudget struct{ groups, addresses int }

// newWorkBudget returns the budget of a node on which nothing is in progress. It allows as many addresses as the
// node has shown that it can handle between two renewals, unless the renewals are slow.
func newWorkBudget(now, renew, latency time.Duration, done *throughput) workBudget {
	b := workBudget{groups: concurrencyLimit(renew, latency)}
	if latency <= renew/throughputGain {
		b.addresses = min(maxAddressesInProgress, done.capacity(now, renew))
	}
	return b
}

// charge counts a group with the given resources as in progress.
func (b *workBudget) charge(held []state.ResourceConfig) {
	b.groups--
	b.addresses -= len(held)
}

// admit reports whether the budget covers a group with the given resources, and if so, charges it.
func (b *workBudget) admit(held []state.ResourceConfig) bool {
	if b.groups <= 0 && (len(held) > b.addresses || countPlainAddresses(held) == 0) {
		return false
	}
	b.charge(held)
	return true
}
