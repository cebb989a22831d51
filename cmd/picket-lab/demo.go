package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// heldGroupWait is how long the demo observes a held group before it unblocks the group.
const heldGroupWait = 4 * time.Second

// demoOptions holds the flags of the demo command.
type demoOptions struct {
	dir, picket string
	only        []string
	keep        bool
}

func demoCmd(f *globalFlags) *cobra.Command {
	var o demoOptions
	var keys []string
	for _, s := range cluster.Scenarios() {
		keys = append(keys, s.Key)
	}
	c := &cobra.Command{
		Use: "demo", Short: "Demonstrate failover in a three-node cluster (takes about a minute)", Args: cobra.NoArgs,
		Long: `Creates a temporary three-node picket cluster and runs six failure scenarios against it. For each
scenario, the demo shows the fault, how the cluster responded and why, and the outage that a client saw.
The exit code is 0 if every check passed, and 1 otherwise. You can press Ctrl-C at any time; the demo
removes everything that it created.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, k := range o.only {
				if !slices.Contains(keys, k) {
					return usageError(cmd, fmt.Errorf("unknown scenario %q; use one of: %s", k, strings.Join(keys, ", ")))
				}
			}
			if cmd.Flags().Changed("dir") {
				o.dir = f.dir
			}
			if o.picket == "" {
				o.picket = findPicket()
			}
			if o.picket == "" {
				return errors.New("cannot find the picket binary next to picket-lab or in PATH; run make build, or specify it with --picket")
			}
			return runDemo(cmd.Context(), o)
		},
	}
	c.Flags().StringVar(&o.picket, "picket", "", "path of the picket binary (default: next to picket-lab, or in PATH)")
	c.Flags().StringSliceVar(&o.only, "scene", nil, "run only these scenarios: "+strings.Join(keys, ", "))
	c.Flags().BoolVar(&o.keep, "keep", false, "keep the lab directory, which contains the logs and observer records")
	return c
}

// runDemo creates a cluster and runs the scenarios against it. It always shuts the lab down. It keeps the lab's
// directory if the cluster could not be created, if a check failed, or if o.keep is set, but never after an
// interrupt.
func runDemo(ctx context.Context, o demoOptions) error {
	printer := &demoPrinter{w: os.Stdout}
	tempDir := ""
	if o.dir == "" {
		d, err := os.MkdirTemp("", "picket-demo-")
		if err != nil {
			return fmt.Errorf("cannot create a directory for the lab: %w", err)
		}
		tempDir, o.dir = d, filepath.Join(d, "lab")
	}
	begin := time.Now()
	printer.printIntro()
	c, err := cluster.Form(ctx, cluster.Options{Lab: netlab.Options{Dir: o.dir, Picket: o.picket}, OnCommand: printer.printCommand})
	if err != nil {
		if ctx.Err() != nil {
			return errors.Join(errors.New("interrupted"), removeLabFiles(tempDir, o.dir))
		}
		return fmt.Errorf("cannot create the cluster (the lab's files are in %s): %w", o.dir, err)
	}
	printer.printClusterReady(ctx, c, time.Since(begin))
	passed, err := runScenarios(ctx, c, o, printer)
	logs := ""
	if !passed {
		logs = c.Logs(20)
	}
	if cerr := c.Lab.Close(); cerr != nil && err == nil {
		err = cerr
	}
	switch {
	case ctx.Err() != nil:
		return errors.Join(errors.New("interrupted"), removeLabFiles(tempDir, o.dir))
	case !passed:
		printer.printLine("")
		printer.printASCII(logs)
		printer.printLine("The lab's files are kept in " + o.dir)
	case o.keep:
		printer.printLine("The lab's files are kept in " + o.dir)
	default:
		err = errors.Join(err, removeLabFiles(tempDir, o.dir))
	}
	if err != nil {
		return err
	}
	if !passed {
		return exitCode(1)
	}
	return nil
}

// removeLabFiles removes the lab directory dir, and then its parent tempDir unless that is empty.
func removeLabFiles(tempDir, dir string) error {
	if err := netlab.Remove(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if tempDir != "" {
		return os.Remove(tempDir)
	}
	return nil
}

// runScenarios runs the selected scenarios, prints the results, and reports whether all checks passed,
// including those of the independent observers.
func runScenarios(ctx context.Context, c *cluster.Cluster, o demoOptions, printer *demoPrinter) (bool, error) {
	var results []cluster.Result
	passed := true
	began := time.Now()
	for i, s := range cluster.Scenarios() {
		if len(o.only) > 0 && !slices.Contains(o.only, s.Key) {
			continue
		}
		printer.printScenarioHeading(i+1, s)
		st := &cluster.Runner{Cluster: c, Output: printer.printStep, HoldTime: heldGroupWait}
		r, err := st.Run(ctx, s)
		if ctx.Err() != nil {
			return false, nil
		}
		printer.printVerdict(r)
		results = append(results, r)
		passed = passed && r.OK()
		if err != nil {
			break // The cluster is unhealthy, so the remaining scenarios would prove nothing.
		}
	}
	h, err := c.Lab.History(ctx)
	if err != nil {
		return false, err
	}
	rep := check.Run(h, check.Options{Require: []check.Stream{check.StreamARP, check.StreamWriter, check.StreamLock, check.StreamPower, check.StreamBMC}})
	printer.printTables(results)
	printer.printObserverReport(rep, time.Since(began))
	passed = passed && rep.OK()
	printer.printConclusion(passed)
	return passed, nil
}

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
