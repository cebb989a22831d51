// Package harness contains the code that long-running tests and benchmarks of whole clusters share, such as
// soak, stress and bench. It starts and stops a cluster, saves the evidence after a failure, and formats
// results as sections for docs/benchmarks.md.
package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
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
