package comparison

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/integration/harness"
)

// Markdown returns the outages, the ratios and the targets as sections for docs/benchmarks.md.
func (rs Results) Markdown() string {
	return "### Outages\n\nEach cell gives the median in milliseconds, with the 95th percentile in parentheses.\n\n" +
		rs.outageTable() + "\n" + rs.omissions() +
		"\n### Ratios\n\nEach cell divides picket's median by the peer's, with the ratio of the 95th percentiles in parentheses. Below 1, picket\n" +
		"is faster. Both kinds of power cut are compared with the peer's only one.\n\n" + rs.ratioTable() +
		"\n### Targets without a fence device\n\nA target is met if both the median and the 95th percentile are below the limit.\n\n" + rs.targetTable()
}

func yesNo(b bool) string {
	if b {
		return "Yes"
	}
	return "No"
}

func (rs Results) outageTable() string {
	rows := [][]string{{"Product and settings", "BMC", "Power cut", "Power cut of the leader", "Switchover",
		"Events in which two nodes answered", "Two nodes answered after a freeze"}}
	for _, r := range rs.measured() {
		row, events := []string{r.label(), yesNo(r.BMC)}, 0
		for _, e := range []Event{PowerCut, LeaderPowerCut, Switchover} {
			row, events = append(row, formatOutage(r.distribution(e))), events+len(r.Outages[e])
		}
		freeze := "-"
		if r.FreezeTested {
			freeze = yesNo(r.FreezeOverlap)
		}
		rows = append(rows, append(row, fmt.Sprintf("%d of %d", r.Overlaps, events), freeze))
	}
	return harness.Table(rows...)
}

// omissions lists the setups that were skipped or did not finish.
func (rs Results) omissions() string {
	var b strings.Builder
	for _, r := range rs {
		if r.Skipped != "" {
			fmt.Fprintf(&b, "* **Skipped:** %s: %s.\n", r.Setup, r.Skipped)
		}
		if first, _, _ := strings.Cut(r.Failed, "\n"); first != "" {
			fmt.Fprintf(&b, "* **Failed:** %s: %s.\n", r.Setup, first)
		}
	}
	if b.Len() == 0 {
		return "No case was skipped, and none failed.\n"
	}
	return b.String()
}

func (rs Results) ratioTable() string {
	rows := [][]string{{"picket", "BMC", "Peer", "Power cut", "Power cut of the leader", "Switchover"}}
	for _, r := range rs.measured() {
		for _, s := range r.Peers {
			peer := rs.find(s)
			if cut := peer.distribution(PowerCut); cut.N > 0 {
				rows = append(rows, []string{r.Settings, yesNo(r.BMC), s.label(), formatRatio(r.distribution(PowerCut), cut),
					formatRatio(r.distribution(LeaderPowerCut), cut), formatRatio(r.distribution(Switchover), peer.distribution(Switchover))})
			}
		}
	}
	return harness.Table(rows...)
}

func formatRatio(a, b harness.Distribution) string {
	if a.N == 0 || b.N == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f (%.2f)", a.Median/b.Median, a.P95/b.P95)
}

func (rs Results) targetTable() string {
	fixed := func(ms float64) harness.Distribution { return harness.NewDistribution([]float64{ms}) }
	rows := [][]string{{"Profile", "Limit", "Power cut", "Power cut of the leader"}}
	for _, t := range []struct {
		profile, name string
		limit         harness.Distribution
	}{
		{"default", "keepalived's defaults in the same run", rs.find(Setup{Product: Keepalived, Settings: Defaults}).distribution(PowerCut)},
		{"fast", "1.5 s", fixed(1500)},
		{"fastest", "1 s", fixed(1000)},
	} {
		r := rs.find(Setup{Product: Picket, Settings: t.profile})
		rows = append(rows, []string{t.profile, t.name, r.verdict(PowerCut, t.limit), r.verdict(LeaderPowerCut, t.limit)})
	}
	return harness.Table(rows...)
}

// verdict compares the outages of one kind of event with a limit.
func (r Result) verdict(e Event, limit harness.Distribution) string {
	switch got := r.distribution(e); {
	case r.Failed != "":
		return "**Failed**"
	case got.N == 0 || limit.N == 0:
		return "Not measured"
	case got.Median >= limit.Median:
		return "**Missed**"
	case got.P95 >= limit.P95:
		return "**Missed** at the 95th percentile"
	}
	return "Met"
}
