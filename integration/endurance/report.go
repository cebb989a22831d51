package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/harness"
)

func (r result) markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "## Endurance\n\n%s\n\n", harness.Provenance(fmt.Sprintf("FOR=%s make endurance", r.opt.duration), r.began))
	warm, _ := warmUpTime(r.samples, r.opt.duration)
	fmt.Fprintf(&b, "The tables exclude a warm-up of %s. They show the 10th percentile of the first and the last third of the remaining "+
		"samples, and the maximum of the whole run.\n\n", warm.Round(time.Second))
	for _, node := range measuredNodes {
		for _, as := range comparableRoles(r.samples, node, warm) {
			rows := [][]string{{fmt.Sprintf("%s as %s", node, as), "first", "last", "maximum", "allowed increase"}}
			for _, f := range metrics {
				t := computeTrend(r.samples, node, as, f.name, warm)
				rows = append(rows, []string{f.name, fmt.Sprintf("%.0f", t.early), fmt.Sprintf("%.0f", t.late),
					fmt.Sprintf("%.0f", t.peak), fmt.Sprintf("%.0f", f.tolerance)})
			}
			b.WriteString(harness.Table(rows...) + "\n")
		}
	}

	var steps []string
	for _, name := range slices.Sorted(maps.Keys(r.steps)) {
		steps = append(steps, fmt.Sprintf("%s %d/%d", name, r.steps[name].ok, r.steps[name].total))
	}
	all, index := r.totalSteps(), 0.0
	for _, s := range r.samples {
		index = max(index, s.index)
	}
	fmt.Fprintf(&b, "%d of %d steps succeeded (seed %d) and produced %.0f Raft log entries: %s.\n\n",
		all.ok, all.total, r.opt.seed, index, strings.Join(steps, "; "))
	fmt.Fprintf(&b, "The observers: %s\n\n", r.observed.Summary())
	failures := r.failures()
	for _, f := range failures {
		fmt.Fprintf(&b, "* FAILED: %s\n", f)
	}
	if len(failures) == 0 {
		b.WriteString("No measurement increased beyond its limit, no measured daemon restarted, and the cluster was healthy at the end.\n")
	}
	return b.String()
}
