// Package comparison presents the outages that "make compare" measures as Markdown tables and as an SVG chart.
package comparison

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/integration/harness"
)

// The products that are compared.
const (
	Picket     = "picket"
	Keepalived = "keepalived"
	Pacemaker  = "Pacemaker"
)

// Defaults is the Settings of a peer whose timeouts are unchanged.
const Defaults = "defaults"

// Event is a cause of an outage.
type Event string

// The events that are measured.
const (
	Switchover     Event = "switchover"
	PowerCut       Event = "power cut"               // the active node is not the leader
	LeaderPowerCut Event = "power cut of the leader" // the active node is also the leader
)

// Setup identifies a product and its configuration.
type Setup struct {
	Product, Settings string
	BMC               bool // whether the nodes are fenced through their BMCs
}

// String returns a name such as "picket fast with BMC".
func (s Setup) String() string {
	if s.BMC {
		return s.label() + " with BMC"
	}
	return s.label() + " without BMC"
}

func (s Setup) label() string { return s.Product + " " + s.Settings }

// Result holds the measurements of one Setup.
type Result struct {
	Setup
	// Peers lists the setups to which ratios are reported.
	Peers []Setup
	// Outages holds the duration of every outage in milliseconds.
	Outages map[Event][]float64
	// Overlaps is the number of those events in which two nodes answered the same ARP request.
	Overlaps int
	// FreezeTested is true if the active node's processes were frozen until another node answered.
	// FreezeOverlap is true if both nodes answered then.
	FreezeTested, FreezeOverlap bool
	// Skipped is the reason why nothing was measured, and Failed is the error that ended the measurements early.
	Skipped, Failed string
}

func (r Result) distribution(e Event) harness.Distribution {
	return harness.NewDistribution(slices.Clone(r.Outages[e]))
}

// Results holds the results of one run, in the order in which they are shown.
type Results []Result

// find returns the result of a setup, or an empty result if there is none.
func (rs Results) find(s Setup) Result {
	if i := slices.IndexFunc(rs, func(r Result) bool { return r.Setup == s }); i >= 0 {
		return rs[i]
	}
	return Result{Setup: s}
}

// measured returns the results that include a power cut.
func (rs Results) measured() Results {
	return slices.DeleteFunc(slices.Clone(rs), func(r Result) bool { return len(r.Outages[PowerCut]) == 0 })
}

// formatMillis formats a duration with a thousands separator, or with one decimal if it is short.
func formatMillis(ms float64) string {
	switch n := int(ms + 0.5); {
	case n < 20:
		return fmt.Sprintf("%.1f", ms)
	case n < 1000:
		return fmt.Sprint(n)
	default:
		return fmt.Sprintf("%d,%03d", n/1000, n%1000)
	}
}

// formatOutage formats the median and the 95th percentile.
func formatOutage(d harness.Distribution) string {
	if d.N == 0 {
		return "-"
	}
	return fmt.Sprintf("%s (%s)", formatMillis(d.Median), formatMillis(d.P95))
}
