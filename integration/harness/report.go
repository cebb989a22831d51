package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"
)

// Quantile returns the nearest-rank quantile q of v, which must be sorted in ascending order. It returns 0 if v
// is empty.
func Quantile(v []float64, q float64) float64 {
	if len(v) == 0 {
		return 0
	}
	i := int(q*float64(len(v)) + 0.999999)
	return v[min(max(i, 1), len(v))-1]
}

// Distribution summarizes a set of values for a table. For a small set, P95 and P99 equal Max.
type Distribution struct {
	N                          int
	Median, P95, P99, Max, Min float64
}

// DistributionColumns holds the column headings for Distribution.Cells.
var DistributionColumns = []string{"median", "p95", "p99", "max"}

// NewDistribution sorts v in place and returns its summary.
func NewDistribution(v []float64) Distribution {
	slices.Sort(v)
	return Distribution{len(v), Quantile(v, 0.5), Quantile(v, 0.95), Quantile(v, 0.99), Quantile(v, 1), Quantile(v, 0)}
}

// Cells formats the median, p95, p99 and maximum with the given number of decimals. It returns dashes if there
// were no values.
func (s Distribution) Cells(decimals int) []string {
	out := make([]string, 0, len(DistributionColumns))
	for _, x := range []float64{s.Median, s.P95, s.P99, s.Max} {
		if s.N == 0 {
			out = append(out, "-")
			continue
		}
		out = append(out, fmt.Sprintf("%.*f", decimals, x))
	}
	return out
}

// Milliseconds converts d to milliseconds, with microsecond precision.
func Milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// Table formats rows as a Markdown table. The first row is the header.
func Table(rows ...[]string) string {
	var b strings.Builder
	for i, r := range rows {
		b.WriteString("| " + strings.Join(r, " | ") + " |\n")
		if i == 0 {
			b.WriteString(strings.Repeat("|---", len(r)) + "|\n")
		}
	}
	return b.String()
}

// Provenance returns a sentence that states how a result was produced: the command, the commit, the number of
// cores, the date and the duration of the run.
func Provenance(command string, began time.Time) string {
	return fmt.Sprintf("Command: `%s`, commit %s, %d cores, %s; it took %s.", command, Commit(), runtime.NumCPU(),
		began.UTC().Format(time.DateOnly), time.Since(began).Round(time.Second))
}

// WriteReport prints a Markdown section and also writes it to NAME.md in dir.
func WriteReport(dir, name, text string) error {
	fmt.Print(text)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	path := filepath.Join(dir, name+".md")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	fmt.Printf("\nwritten to %s\n", path)
	return nil
}

// Commit returns the abbreviated commit that is checked out in the working directory, or "unknown".
func Commit() string {
	out, err := exec.Command("git", "describe", "--always", "--dirty", "--exclude", "*").Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}
