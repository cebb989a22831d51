package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/harness"
)

// markdown formats the results as a Markdown section.
func markdown(o options, began time.Time, runs []runResult) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%s %d busy loops, %d allocators and %d writers that fsync after every MiB, all\n"+
		"at nice 0 and on the same disk as the Raft logs; timing `%s`, three nodes, one fenced virtual IP, and one with\n"+
		"`proof: expiry` on each node.\n\n",
		harness.Provenance(replayCommand(o), began), o.burners, o.allocators, o.writers, o.timing)
	var rows [][]string
	row := func(name string, cell func(runResult) string) {
		r := []string{name}
		for _, x := range runs {
			r = append(r, cell(x))
		}
		rows = append(rows, r)
	}
	row("for "+o.duration.String()+" each", func(r runResult) string { return r.Mode })
	count := func(f func(runResult) int) func(runResult) string {
		return func(r runResult) string { return fmt.Sprint(f(r)) }
	}
	row("**unnecessary fences** (target: 0)", count(func(r runResult) int { return r.Fences }))
	row("**elections**: term changes (target with realtime: 0)", count(func(r runResult) int { return r.Elections }))
	row("**daemons killed or reset** (target: 0)", count(func(r runResult) int { return r.DaemonsEnded }))
	row("load average", func(r runResult) string { return fmt.Sprintf("%.0f", r.Load) })
	row("commits on one PostgreSQL connection", func(r runResult) string {
		if r.Database == nil {
			return "NOT TESTED"
		}
		return fmt.Sprint(r.Database.Commits)
	})
	row("group moves", count(func(r runResult) int { return r.Moves }))
	row("links reported as failed", count(func(r runResult) int { return r.LinksDead }))
	row("**unanswered requests** (target: 0)", func(r runResult) string {
		return fmt.Sprintf("%d of %d", r.Echo.Unanswered, r.Echo.Unanswered+r.Echo.Answered)
	})
	row("longest silence of an address, ms", count(func(r runResult) int { return int(r.Echo.Silence.Milliseconds()) }))
	row("longest pause of the client itself, ms", count(func(r runResult) int { return int(r.Echo.ClientPause.Milliseconds()) }))
	row("**expiries** reported by the daemons (target: 0)", count(func(r runResult) int { return r.Expired }))
	row("smallest margin to the address deadline on the leader, ms", func(r runResult) string { return formatMargin(r.LeaderMargins) })
	row("smallest margin to the address deadline on a follower, ms", func(r runResult) string { return formatMargin(r.FollowerMargins) })
	row(
		"maximum simultaneous owners (observations)",
		func(r runResult) string { return fmt.Sprintf("%d (%d)", r.MaxOwners, r.Observations) },
	)
	low := minReportedDelayMS
	for i := 0; i <= len(delayBucketsMS); i++ {
		d := time.Duration(low) * time.Millisecond
		row("daemon scheduling delays of "+delayBucketName(d), count(func(r runResult) int { return r.Delays[delayBucketName(d)] }))
		if i < len(delayBucketsMS) {
			low = delayBucketsMS[i]
		}
	}
	row("longest scheduling delay", func(r runResult) string { return r.MaxDelay.String() })
	row("entries committed", count(func(r runResult) int { return int(r.Entries) }))
	row("daemon threads with realtime scheduling", func(r runResult) string { return fmt.Sprintf("%d of %d", r.RealtimeThreads, r.Threads) })
	in := ", ms: " + strings.Join(harness.DistributionColumns, ", ")
	row("scheduling delay of an ordinary process"+in, func(r runResult) string { return strings.Join(r.Wake.Cells(1), ", ") })
	row("fsync calls by the load", count(func(r runResult) int { return r.Sync.N }))
	row("fsync duration"+in, func(r runResult) string { return strings.Join(r.Sync.Cells(1), ", ") })
	b.WriteString(harness.Table(rows...))
	if len(runs) == 2 {
		fmt.Fprintf(
			&b,
			"\nOrdinary versus realtime scheduling: number of delays %s, longest delay %s, elections %d versus %d, fences %d versus %d.\n",
			formatRatio(float64(totalDelays(runs[1])), float64(totalDelays(runs[0]))),
			formatRatio(runs[1].MaxDelay.Seconds(), runs[0].MaxDelay.Seconds()),
			runs[1].Elections,
			runs[0].Elections,
			runs[1].Fences,
			runs[0].Fences,
		)
	}
	for _, r := range runs {
		b.WriteString(peerTable(r.Peers))
		if len(r.EventLog) > 0 {
			fmt.Fprintf(&b, "\nDaemon log messages, %s:\n\n    %s\n", r.Mode, strings.Join(r.EventLog, "\n    "))
		}
	}
	return b.String()
}

// peerTable formats the results of the other cluster managers, if there are any.
func peerTable(list []peerResult) string {
	if len(list) == 0 {
		return ""
	}
	rows := [][]string{{"in the same run", "power commands", "moves", "maximum simultaneous owners", "unanswered requests"}}
	for _, p := range list {
		rows = append(rows, []string{p.Name, fmt.Sprint(p.PowerCommands), fmt.Sprint(p.Moves), fmt.Sprint(p.MaxOwners),
			fmt.Sprintf("%d of %d", p.Echo.Unanswered, p.Echo.Unanswered+p.Echo.Answered)})
	}
	return "\n" + harness.Table(rows...)
}

func formatMargin(margins []time.Duration) string {
	if len(margins) == 0 {
		return "NOT TESTED: no deadline was armed"
	}
	return fmt.Sprint(slices.Min(margins).Milliseconds())
}

func totalDelays(r runResult) int {
	n := 0
	for _, c := range r.Delays {
		n += c
	}
	return n
}

// formatRatio formats a : b as a factor. If b is 0, there is no factor, so it shows a unchanged.
func formatRatio(a, b float64) string {
	if b == 0 {
		return fmt.Sprintf("%g : 0", a)
	}
	return fmt.Sprintf("%.1f : 1", a/b)
}

// replayCommand returns the command that repeats the runs with the same options.
func replayCommand(o options) string {
	if o.modes == "both" && o.burners == defaultBurners && o.writers == defaultWriters && o.allocators == defaultAllocators && o.postgres && o.peers {
		timing := ""
		if o.timing != "default" {
			timing = "TIMING=" + o.timing + " "
		}
		return fmt.Sprintf("%sSTRESS=%s make stress", timing, o.duration)
	}
	return fmt.Sprintf("go run ./integration/stress -picket %s -for %s -modes %s -burners %d -allocators %d -writers %d -postgres=%t -peers=%t -timing %s",
		o.picket, o.duration, o.modes, o.burners, o.allocators, o.writers, o.postgres, o.peers, o.timing)
}
