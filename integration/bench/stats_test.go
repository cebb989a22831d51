//go:build integration && slow

package bench

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness"
)

// sample is the result of one run. MS holds the duration of each named part in milliseconds.
type sample struct {
	Bench  string             `json:"bench"`
	Run    int                `json:"run"`
	Commit string             `json:"commit"`
	MS     map[string]float64 `json:"ms"`
	Note   string             `json:"note,omitempty"`
	// Busy is the fraction of the machine's CPU time that was in use just before the run, and Load is the
	// 1-minute load average. Both indicate noise from other processes.
	Busy float64 `json:"busy_before"`
	Load float64 `json:"load1"`
}

// series holds all runs of one measurement.
type series struct {
	name, commit string
	began        time.Time
	// names of the parts, in the order of the report
	parts  []string
	runs   []sample
	failed int
}

func newSeries(name string, parts ...string) *series {
	return &series{name: name, parts: parts, commit: harness.Commit(), began: time.Now()}
}

func (s *series) add(b *testing.B, ms map[string]float64, note string, busy float64) {
	b.Helper()
	x := sample{Bench: s.name, Run: len(s.runs) + 1, Commit: s.commit, MS: ms, Note: note, Busy: busy, Load: loadAverage()}
	s.runs = append(s.runs, x)
	appendRecord(b, s.name, x)
}

// appendRecord appends x as a line of JSON to the file NAME.jsonl in the output directory.
func appendRecord(b *testing.B, name string, x any) {
	b.Helper()
	line, err := json.Marshal(x)
	if err == nil {
		err = os.MkdirAll(opt.out, 0o755)
	}
	if err != nil {
		b.Fatal(err)
	}
	f, err := os.OpenFile(filepath.Join(opt.out, name+".jsonl"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(append(line, '\n')); err != nil {
		b.Fatal(err)
	}
}

// values returns the sorted durations of one part in the runs that satisfy keep, or in all runs if keep is nil.
func (s *series) values(part string, keep func(sample) bool) []float64 {
	var out []float64
	for _, r := range s.runs {
		if v, ok := r.MS[part]; ok && (keep == nil || keep(r)) {
			out = append(out, v)
		}
	}
	slices.Sort(out)
	return out
}

func median(v []float64) float64 { return harness.Quantile(v, 0.5) }

// calmThreshold is the fraction of CPU time below which the machine counts as calm before a run.
const calmThreshold = 0.25

// describeSource returns a line that states how a benchmark's figures were obtained, and the machine's load.
func describeSource(b *testing.B, began time.Time, load string) string {
	pattern := "^" + strings.ReplaceAll(b.Name(), "/", "$/^") + "$" // go test matches each level of the name separately.
	return fmt.Sprintf(
		"\n%s Load %s.\n",
		harness.Provenance("go test -tags integration,slow -run '^$' -bench '"+pattern+"' ./integration/bench", began),
		load,
	)
}

// report returns a Markdown section with statistics for each part over all runs, and the median of the
// calm runs. It also records a summary, and saves the median of the first part for printRatios.
func (s *series) report(b *testing.B) string {
	b.Helper()
	quiet := func(r sample) bool { return r.Busy < calmThreshold }
	loads := []float64{}
	n := 0
	for _, r := range s.runs {
		loads = append(loads, r.Load)
		if quiet(r) {
			n++
		}
	}
	slices.Sort(loads)
	var t strings.Builder
	t.WriteString(describeSource(b, s.began, fmt.Sprintf("%.1f to %.1f", harness.Quantile(loads, 0), harness.Quantile(loads, 1))))
	fmt.Fprintf(&t, "%d runs (%d failed), %d of them calm (others used < %.0f %% of the CPU just before).\n\n",
		len(s.runs), s.failed, n, 100*calmThreshold)
	rows := [][]string{append(append([]string{s.name + ", ms"}, harness.DistributionColumns...), "min", "median, calm")}
	for _, p := range s.parts {
		v := harness.NewDistribution(s.values(p, nil))
		if v.N == 0 {
			continue
		}
		cells := append([]string{strings.TrimSpace(p)}, v.Cells(1)...)
		rows = append(rows, append(cells, fmt.Sprintf("%.1f", v.Min), harness.NewDistribution(s.values(p, quiet)).Cells(1)[0]))
	}
	t.WriteString(harness.Table(rows...))
	if len(s.runs) < 100 && len(s.runs) > 0 {
		fmt.Fprintf(&t, "\nFewer than 100 runs: p99 is the maximum.\n")
	}
	sum := map[string]any{
		"bench":   s.name,
		"summary": true,
		"commit":  s.commit,
		"runs":    len(s.runs),
		"failed":  s.failed,
		"calm":    n,
		"load1":   []float64{harness.Quantile(loads, 0), harness.Quantile(loads, 1)},
	}
	for _, p := range s.parts {
		if v := harness.NewDistribution(s.values(p, nil)); v.N > 0 {
			sum[p] = map[string]float64{"median": v.Median, "p95": v.P95, "p99": v.P99, "max": v.Max, "min": v.Min}
		}
	}
	appendRecord(b, s.name, sum)
	if v := s.values(s.parts[0], nil); len(v) > 0 {
		opt.medians[s.name] = median(v)
	}
	return t.String()
}

// printRatios prints the ratios between medians that this process has measured, so that both come from the same
// machine at about the same time.
func printRatios() {
	for _, r := range []struct{ name, of, to string }{
		{"planned move, picket / by hand", "move", "floor-move-by-hand"},
		{"planned move without the wait of the ARP probe, picket / by hand", "move-probe-wait-1ms", "floor-move-by-hand"},
		{"planned move, with / without the wait of the ARP probe", "move", "move-probe-wait-1ms"},
		{"one commit / one fsync of 4 KiB", "commit", "floor-fsync-4k"},
	} {
		if x, y := opt.medians[r.of], opt.medians[r.to]; x > 0 && y > 0 {
			printLine("ratio of medians: %-76s %7.2f / %7.2f ms = %.2f", r.name, x, y, x/y)
		}
	}
}

// printLine prints a line of the report without the prefixes that the testing package adds.
func printLine(format string, args ...any) { fmt.Printf(format+"\n", args...) }

// formatVerdict returns a line that states whether the measurement got is within limit.
func formatVerdict(what string, got, limit float64) string {
	result := "holds"
	if got > limit {
		result = "DOES NOT HOLD"
	}
	return fmt.Sprintf("  %s: %.1f ms, wanted at most %.0f ms: %s", what, got, limit, result)
}

// loadAverage returns the 1-minute load average, or -1 if it cannot be read.
func loadAverage() float64 {
	raw, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return -1
	}
	v, _ := strconv.ParseFloat(strings.Fields(string(raw))[0], 64)
	return v
}

// readMachineTicks returns the busy and total CPU time of the whole machine so far, in clock ticks.
func readMachineTicks() (busy, all float64) {
	raw, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, 0
	}
	line, _, _ := strings.Cut(string(raw), "\n")
	for i, f := range strings.Fields(line)[1:9] {
		v, _ := strconv.ParseFloat(f, 64)
		if all += v; i != 3 && i != 4 { // Fields 3 and 4 are idle and iowait; see proc_stat(5).
			busy += v
		}
	}
	return busy, all
}

// measureCPUBusy returns the fraction of the machine's CPU time that is used during the next 250 ms.
func measureCPUBusy() float64 {
	b1, a1 := readMachineTicks()
	t := time.NewTimer(250 * time.Millisecond)
	<-t.C
	b2, a2 := readMachineTicks()
	if a2 <= a1 {
		return 0
	}
	return (b2 - b1) / (a2 - a1)
}

// awaitCalm waits up to 1.5 s for the machine to become calm, and returns the last result of measureCPUBusy.
func awaitCalm() float64 {
	b := measureCPUBusy()
	for range 5 {
		if b < calmThreshold {
			break
		}
		b = measureCPUBusy()
	}
	return b
}

func nanosToMillis(ns int64) float64 { return float64(ns) / 1e6 }
