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

// maxThroughputGain limits how far throughput.capacity extrapolates from a small sample.
const maxThroughputGain = 16

// maxRateSamples is the largest number of consecutive completions over which a rate is measured.
const maxRateSamples = 8

// throughput records the work that was completed in the last half of a renewal interval.
type throughput struct{ recent []completedWork }

type completedWork struct {
	began, ended time.Duration
	amount       int
}

// add records completed work. It ignores work that took more than a quarter of the renewal interval, because a node
// that is so slow has no capacity to spare.
func (t *throughput) add(began, now, renew time.Duration, amount int) {
	if now-began > renew/4 || amount == 0 {
		return
	}
	if n := len(t.recent); n > 0 && t.recent[n-1].ended == now {
		last := &t.recent[n-1]
		last.began, last.amount = min(last.began, began), last.amount+amount
		return
	}
	t.recent = slices.DeleteFunc(t.recent, func(w completedWork) bool { return now-w.ended > renew/2 })
	t.recent = append(t.recent, completedWork{began, now, amount})
}

// capacity returns how much work would be completed within one renewal interval at the best rate that has been
// sustained from the beginning of some recent work until the end of some other. The result only falls as time passes,
// so it needs no wake time.
func (t *throughput) capacity(now, renew time.Duration) (best int) {
	for i, first := range t.recent {
		if now-first.ended > renew/2 {
			continue
		}
		began, amount := first.began, 0
		for _, w := range t.recent[i:min(len(t.recent), i+maxRateSamples)] {
			began, amount = min(began, w.began), amount+w.amount
			best = max(best, int(time.Duration(amount)*renew/max(w.ended-began, renew/maxThroughputGain, 1)))
		}
	}
	return best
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
	if latency <= renew/4 {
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
