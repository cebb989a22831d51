// Package harness is what runs of whole clusters that count and measure have in common: soak, stress and bench. It
// forms a cluster and ends it, keeps the evidence where something did not hold, and prints figures as sections for
// docs/evidence.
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
)

// exitUnsupported tells make that the machine cannot do it.
const exitUnsupported = 77

// Main runs a command until it ends or is interrupted, and exits: 0 where all held.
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

// Testbed is a cluster in a lab of its own.
type Testbed struct {
	*cluster.Cluster
	Dir string
}

// Form forms a cluster whose lab is dir, which is cleared before. The caller ends it by End or by Keep.
func Form(ctx context.Context, dir string, o cluster.Options) (*Testbed, error) {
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

// Close ends the cluster and removes what it left; it says what went wrong. A second call does nothing.
func (b *Testbed) Close() error {
	if b == nil || b.Cluster == nil {
		return nil
	}
	err := b.Lab.Close()
	if err != nil {
		err = fmt.Errorf("stop the lab: %w", err)
		fmt.Fprintln(os.Stderr, err)
	}
	_ = os.RemoveAll(b.Dir) // the next run clears it
	b.Cluster = nil
	return err
}

// CheckHistory lets the observers say what they saw since the cluster was formed.
func (b *Testbed) CheckHistory(ctx context.Context, o check.Options) (check.Report, error) {
	h, err := b.Lab.History(ctx)
	if err != nil {
		return check.Report{}, fmt.Errorf("read the observers' records: %w", err)
	}
	return check.Run(h, o), nil
}

// SaveEvidence ends the cluster and keeps its lab as dir: the records, the daemons' logs, and failure.txt with what did not
// hold, what was told meanwhile, and the events. It returns where that is.
func (b *Testbed) SaveEvidence(ctx context.Context, dir, title string, failures, scenarioLog []string) string {
	var t strings.Builder
	fmt.Fprintf(&t, "%s, commit %s\n\nfailed checks:\n  %s\n\nscenario log:\n%s\n\nevents:\n",
		title, Commit(), strings.Join(failures, "\n  "), strings.Join(scenarioLog, "\n"))
	if events, err := b.Events(ctx); err == nil {
		for _, e := range events {
			fmt.Fprintf(&t, "%s %-6d %s: %s [%s]\n", e.Time.UTC().Format("15:04:05.000000"), e.Index, e.From, e.Text, e.Code)
		}
	}
	_ = b.Lab.Close() // its directory is what counts now
	b.Cluster = nil
	_ = os.RemoveAll(dir) // of an earlier run
	if err := os.Rename(b.Dir, dir); err != nil {
		dir = b.Dir
	}
	if err := os.WriteFile(filepath.Join(dir, "failure.txt"), []byte(t.String()), 0o644); err != nil {
		fmt.Fprintln(os.Stderr, "keep the evidence:", err)
	}
	return dir
}

// Sleep lets time pass, or returns the error of a context that ends meanwhile.
func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}
