//go:build vm

package vmlab

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/tier"
)

// figuresFileEnv names the file that TestFigures writes; the test is skipped unless it is set, as make
// vm-figures does. figuresRoundsEnv sets how often each scenario runs. figuresCutsEnv sets the number of
// additional failovers that rely on the watchdog bound alone.
const (
	figuresFileEnv   = "PICKET_VM_FIGURES"
	figuresRoundsEnv = "PICKET_VM_ROUNDS"
	figuresCutsEnv   = "PICKET_VM_CUTS"
)

// TestFigures runs the failover scenarios repeatedly on one cluster, with all of their assertions, and writes
// their measurements as a table. Five rounds and twenty cuts take about 45 minutes on two idle cores. The build
// tag slow adds the long scenarios and about 15 minutes.
func TestFigures(t *testing.T) {
	path := os.Getenv(figuresFileEnv)
	if path == "" {
		t.Skip("run make vm-figures to repeat the scenarios and write a table of results")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Hour)
	defer cancel()
	l := startLab(t, ctx)
	skipIfTooSlow(t, ctx, l)
	formCluster(t, ctx, l)
	c := &testCluster{ctx: ctx, l: l}
	rounds, cuts := intFromEnv(t, figuresRoundsEnv, 5), intFromEnv(t, figuresCutsEnv, 20)
	defer func() {
		if err := os.WriteFile(path, []byte(formatMeasurements(c.measurements, rounds, cuts, t.Failed())), 0o644); err != nil {
			t.Error(err)
		}
	}()
	for range rounds {
		for _, p := range failoverScenarios {
			if !p.long || tier.Slow {
				c.runScenario(t, p.name, p.f)
			}
		}
	}
	for i := range cuts {
		if i%2 == 0 {
			c.runScenario(t, "cord, only the watchdog proves", testPowerUnplugged)
		} else {
			c.runScenario(t, "frozen and dark, only the watchdog proves", testFrozenWithoutBMC)
		}
	}
	checkSharedDisk(t, ctx, l)
}

func intFromEnv(t *testing.T, name string, def int) int {
	t.Helper()
	if v := os.Getenv(name); v != "" {
		n, err := strconv.Atoi(v)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		return n
	}
	return def
}

// formatMeasurements returns the measurements as a Markdown page for the documentation.
func formatMeasurements(measurements []measurement, rounds, cuts int, failed bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Machines with kernels of their own\n\n`make vm-figures`, %s, %d rounds, %d cuts that only the bound of the watchdog proves. Three QEMU machines\n",
		time.Now().UTC().Format(time.DateOnly), rounds, cuts)
	b.WriteString("under TCG on one computer, `timing: " + clusterTiming + "`: safety is shown here, speed is not.\n\n")
	if failed {
		b.WriteString("**A scenario failed in this run: see its log.**\n\n")
	}
	b.WriteString("| scenario | what | times | least | median | most |\n|---|---|---|---|---|---|\n")
	var keys []measurement
	durations := map[measurement][]time.Duration{}
	for _, f := range measurements {
		k := measurement{scenario: f.scenario, what: f.what}
		if durations[k] == nil {
			keys = append(keys, k)
		}
		durations[k] = append(durations[k], f.d)
	}
	for _, k := range keys {
		d := durations[k]
		slices.Sort(d)
		fmt.Fprintf(&b, "| %s | %s | %d | %.2f s | %.2f s | %.2f s |\n", k.scenario, k.what, len(d), d[0].Seconds(), d[len(d)/2].Seconds(), d[len(d)-1].Seconds())
	}
	b.WriteString("\n\"From its death to the proof\" is the distance from the moment at which the harness clock had the machine dead for certain\nto the earliest moment at which the proof can have been given: it must never be below zero.\n")
	return b.String()
}
