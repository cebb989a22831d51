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
