// Package harness contains the code that long-running tests and benchmarks of whole clusters share, such as
// soak, stress and bench. It starts and stops a cluster, saves the evidence after a failure, and formats
// results as sections for docs/benchmarks.md.
package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/internal/bounded"
)

// exitUnsupported is the exit code that tells make that this host cannot run the test.
const exitUnsupported = 77

// Main calls do with a context that SIGINT and SIGTERM cancel. It returns if do reports success. Otherwise it
// exits with code 1, or with code 77 if this host cannot run a lab.
func Main(name string, do func(context.Context) (bool, error)) {
	ctx, cancel := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	defer cancel()
	ok, err := do(ctx)
	switch {
	case errors.Is(err, netlab.ErrUnsupported):
		fmt.Fprintf(os.Stderr, "%s: needs namespaces, ip and nft: %v\n", name, err)
		os.Exit(exitUnsupported)
	case err != nil:
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		os.Exit(1)
	case !ok:
		os.Exit(1)
	}
}

// Testbed is a cluster in a dedicated lab.
type Testbed struct {
	*cluster.Cluster
	Dir string
}

// FormCluster removes dir and forms a cluster in a new lab there. The caller must stop the cluster with Close or
// StopAndSaveEvidence.
func FormCluster(ctx context.Context, dir string, o cluster.Options) (*Testbed, error) {
	if err := os.RemoveAll(dir); err != nil {
		return nil, fmt.Errorf("clear the lab's directory: %w", err)
	}
	o.Lab.Dir = dir
	c, err := cluster.Form(ctx, o)
	if err != nil {
		return nil, fmt.Errorf("form a cluster: %w", err)
	}
	return &Testbed{c, dir}, nil
}

// Close stops the lab and removes its directory. It prints any error as well as returning it. Further calls do
// nothing.
func (b *Testbed) Close() error {
	if b == nil || b.Cluster == nil {
		return nil
	}
	err := b.Lab.Close()
	if err != nil {
		err = fmt.Errorf("stop the lab: %w", err)
		fmt.Fprintln(os.Stderr, err)
	}
	_ = os.RemoveAll(b.Dir) // if this fails, the next Form removes it
	b.Cluster = nil
	return err
}

// CheckHistory checks everything that the observers have recorded since the cluster was formed.
func (b *Testbed) CheckHistory(ctx context.Context, o check.Options) (check.Report, error) {
	h, err := b.Lab.History(ctx)
	if err != nil {
		return check.Report{}, fmt.Errorf("read the observers' records: %w", err)
	}
	return check.Run(h, o), nil
}

// StopAndSaveEvidence stops the lab and moves its directory, with the records and the daemons' logs, to dir. It adds
// failure.txt, which lists the failed checks, the scenario log and the cluster's events. It returns dir, or the
// lab's original directory if the move failed.
func (b *Testbed) StopAndSaveEvidence(ctx context.Context, dir, title string, failures, scenarioLog []string) string {
	var t strings.Builder
	fmt.Fprintf(&t, "%s, commit %s\n\nfailed checks:\n  %s\n\nscenario log:\n%s\n\nevents:\n",
		title, Commit(), strings.Join(failures, "\n  "), strings.Join(scenarioLog, "\n"))
	if events, err := b.Events(ctx); err == nil {
		for _, e := range events {
			fmt.Fprintf(&t, "%s %-6d %s: %s [%s]\n", e.Time.UTC().Format("15:04:05.000000"), e.Index, e.From, e.Text, e.Code)
		}
	}
	_ = b.Lab.Close() // only the lab's directory matters now
	b.Cluster = nil
	_ = os.RemoveAll(dir) // left by an earlier run
	if err := os.Rename(b.Dir, dir); err != nil {
		dir = b.Dir
	}
	if err := os.WriteFile(filepath.Join(dir, "failure.txt"), []byte(t.String()), 0o644); err != nil {
		fmt.Fprintln(os.Stderr, "keep the evidence:", err)
	}
	return dir
}

// Sleep waits for d. If ctx is done first, it returns ctx.Err().
func Sleep(ctx context.Context, d time.Duration) error {
	bounded.Sleep(ctx, d)
	return ctx.Err()
}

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
