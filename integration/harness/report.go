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

// Quantile is the nearest-rank quantile of ascending values, 0 of none.
func Quantile(v []float64, q float64) float64 {
	if len(v) == 0 {
		return 0
	}
	i := int(q*float64(len(v)) + 0.999999)
	return v[min(max(i, 1), len(v))-1]
}

// Distribution is what a table says of many values. P95 and P99 of few of them are their maximum.
type Distribution struct {
	N                          int
	Median, P95, P99, Max, Min float64
}

// DistributionColumns are the columns of Spread.Cells.
var DistributionColumns = []string{"median", "p95", "p99", "max"}

// NewDistribution sorts the values.
func NewDistribution(v []float64) Distribution {
	slices.Sort(v)
	return Distribution{len(v), Quantile(v, 0.5), Quantile(v, 0.95), Quantile(v, 0.99), Quantile(v, 1), Quantile(v, 0)}
}

// Cells are median, p95, p99 and maximum with so many decimals; dashes where there was no value.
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

// Milliseconds is a duration in milliseconds.
func Milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// Table is a table of Markdown. Its first row is the head.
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

// Provenance says where figures come from: command, commit, machine, day and time that it took.
func Provenance(command string, began time.Time) string {
	return fmt.Sprintf("Command: `%s`, commit %s, %d cores, %s; it took %s.", command, Commit(), runtime.NumCPU(),
		began.UTC().Format(time.DateOnly), time.Since(began).Round(time.Second))
}

// WriteReport prints a section for docs/evidence and writes it to NAME.md in a directory.
func WriteReport(dir, name, text string) error {
	fmt.Print(text)
	path := filepath.Join(dir, name+".md")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	fmt.Printf("\nwritten to %s\n", path)
	return nil
}

// Commit names what the working directory has checked out.
func Commit() string {
	out, err := exec.Command("git", "describe", "--always", "--dirty", "--exclude", "*").Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}
