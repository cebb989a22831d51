package main

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// otherProductOutages returns the median client outages, in milliseconds, of other products in the scenario with
// the given key. They were measured once in the same kind of lab and are deliberately constants, so the demo
// must state that they do not come from the current run.
//
// The four entries are Heartbeat (200 ms interval, deadtime 1 s), Pacemaker (fence_ipmilan and Corosync token
// 1000, or 3000 in the scenario that pulls the power cable), keepalived with advert_int 1, and keepalived with
// advert_int 0.1.
func otherProductOutages(key string) [4]string {
	switch key {
	case "switchover":
		return [4]string{"317", "231", "624", "72"}
	case "both-cables":
		return [4]string{"1741 dual", "10560", "3033 dual", "353 dual"}
	case "kill":
		return [4]string{"60 dual*", "4761", "26 dual*", "0 dual*"}
	case "power":
		return [4]string{"1789", "9576", "3036", "330"}
	case "cord":
		return [4]string{"-", "never", "-", "-"}
	}
	return [4]string{"-", "-", "-", "-"}
}

// printTables prints the results of this run, followed by a comparison with other products.
func (s *demoPrinter) printTables(results []cluster.Result) {
	s.printLine("")
	s.printLine("== Results " + "=====================================================================")
	s.printLine(fmt.Sprintf("%-12s %-21s %-15s %-20s %s", "scenario", "cluster response", "fenced", "client outage", "result"))
	for _, r := range results {
		verdict := "passed"
		if !r.OK() {
			verdict = "FAILED"
		}
		s.printLine(fmt.Sprintf("%-12s %-21s %-15s %-20s %s", r.Key, orDash(r.Action), orDash(r.Fenced), outageText(r), verdict))
	}
	s.printLine("")
	s.printLine("== Comparison: median client outage in milliseconds ============================")
	s.printParagraph("", "The other products were NOT measured in this run. Their figures were recorded earlier on a similar machine in the same kind of lab, with Debian 12 packages and 4 to 6 runs each (3 for the cord scenario).")
	s.printLine("")
	s.printLine(fmt.Sprintf("%-12s %10s | %11s %13s %12s %12s", "", "picket", "heartbeat", "pacemaker", "keepalived", "keepalived"))
	s.printLine(fmt.Sprintf("%-12s %10s | %11s %13s %12s %12s", "scenario", "this run", "3.0.6", "2.1.5 + IPMI", "advert 1 s", "advert 0.1 s"))
	for _, r := range results {
		p := otherProductOutages(r.Key)
		s.printLine(fmt.Sprintf("%-12s %10s | %11s %13s %12s %12s", r.Key, outageCell(r), p[0], p[1], p[2], p[3]))
	}
	s.printLine("")
	s.printParagraph("  dual   ", "Split brain: two running nodes had the virtual IP at the same time. With *, this lasted until the observation ended; the client sees almost no outage, but two nodes can modify its data.")
	s.printParagraph("  never  ", "There was no failover in 104 s of observation. This is correct, but the service stays down until an administrator finds the cause.")
	s.printParagraph("  -      ", "Not measured. In this comparison, Heartbeat and keepalived do not use fencing: they take over from an unreachable node without confirming that it is down.")
	s.printParagraph("  note   ", "In both-cables, the links also lost carrier for Heartbeat and Pacemaker, but kept it for keepalived and picket. Heartbeat used deadtime 1 s. Pacemaker used fence_ipmilan and token 1000 (3000 in the cord scenario).")
}

// minOutage is the shortest gap between two responses that the tables report as an outage in the one-cable
// scenario.
const minOutage = 50 * time.Millisecond

func orDash(text string) string {
	if text == "" {
		return "-"
	}
	return text
}

func formatMS(d time.Duration) string { return fmt.Sprint(d.Milliseconds()) }

// outageText formats the client outage for the results table.
func outageText(r cluster.Result) string {
	switch {
	case r.Outage == 0:
		return "-"
	case r.Held > 0:
		return fmt.Sprintf("held, then %s ms", formatMS(r.Outage-r.Held))
	case r.Outage < minOutage && r.Key == "one-cable":
		return "none"
	}
	return formatMS(r.Outage) + " ms"
}

// outageCell formats the client outage for the comparison table.
func outageCell(r cluster.Result) string {
	switch {
	case r.Outage == 0:
		return "-"
	case r.Held > 0:
		return "held"
	case r.Outage < minOutage && r.Key == "one-cable":
		return "none"
	}
	return formatMS(r.Outage)
}
