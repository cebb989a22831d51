// Package bootstrap forms a cluster from machines that share a secret and a list of seed addresses, in whatever
// order they start. Run is the command, and Responder is its counterpart in the daemon. See DESIGN.md.
package bootstrap

import (
	"context"
	"maps"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
	"github.com/picket-ha/picket/internal/daemon/members"
)

const (
	// localInterval is the time between two checks that involve only this machine.
	localInterval = 200 * time.Millisecond
	// reportDelay is how long a reason to wait must last before it is reported. Most pass within a moment.
	reportDelay = 2 * time.Second
	// reportInterval is how often the same text is reported.
	reportInterval = 5 * time.Minute
)

// run holds the state of one run of "picket bootstrap".
type run struct {
	config.BootstrapOptions
	result config.BootstrapResult
	// waitingSince maps each current reason to wait to its beginning, and reportedAt maps each recently reported
	// text to the time of that report.
	waitingSince, reportedAt map[string]time.Time
}

// Run implements "picket bootstrap". It returns when this machine is a node with a running daemon and the cluster
// is complete. It can be interrupted at any point, and the next run continues from there. If ctx ends first, the
// error is that of ctx, and the result lists what Run was waiting for.
func Run(ctx context.Context, o config.BootstrapOptions) (config.BootstrapResult, error) {
	r := &run{BootstrapOptions: o, result: config.BootstrapResult{Cluster: o.Cluster, Node: o.Name}, reportedAt: map[string]time.Time{}}
	err := r.execute(ctx)
	if err == nil && !o.DryRun {
		r.result.Pending = nil
	}
	return r.result, err
}

func (r *run) execute(ctx context.Context) error {
	if r.DryRun && members.HasNodeFiles(r.Paths) {
		return r.previewNode(ctx)
	}
	if r.DryRun {
		return r.previewBlank(ctx)
	}
	unlock, err := r.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if !members.HasNodeFiles(r.Paths) {
		if err := r.becomeNode(ctx); err != nil {
			return err
		}
	}
	return r.completeCluster(ctx)
}

// wait reports the reasons that have lasted for reportDelay, and then sleeps for d. It returns an error if ctx
// ends.
func (r *run) wait(ctx context.Context, d time.Duration, reasons ...string) error {
	if hasEnded(ctx) && r.result.Pending != nil { // The latest attempt was cut short, so its reasons are misleading.
		return ctx.Err()
	}
	now, since := time.Now(), map[string]time.Time{}
	for _, text := range reasons {
		if since[text] = r.waitingSince[text]; since[text].IsZero() {
			since[text] = now
		}
		if now.Sub(since[text]) >= reportDelay || d > reportDelay {
			r.reportOccasionally("waiting: " + text)
		}
	}
	r.waitingSince, r.result.Pending = since, reasons
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// hasEnded reports whether ctx has ended. A connection notices the deadline a moment before ctx itself does.
func hasEnded(ctx context.Context) bool {
	if end, ok := ctx.Deadline(); ok && !time.Now().Before(end) {
		<-ctx.Done()
	}
	return ctx.Err() != nil
}

// reportOccasionally reports text unless it was reported within reportInterval.
func (r *run) reportOccasionally(text string) {
	maps.DeleteFunc(r.reportedAt, func(_ string, at time.Time) bool { return time.Since(at) >= reportInterval })
	if r.reportedAt[text].IsZero() {
		r.reportedAt[text] = time.Now()
		r.Report(text)
	}
}

// backoff returns the pause after the given number of consecutive refusals. The cluster logs each of them.
func backoff(refusals int) time.Duration {
	return min(time.Duration(refusals)*500*time.Millisecond, 10*time.Second)
}

// readSecret reads the secret file.
func (r *run) readSecret() (secret.Secret, error) {
	s, warning, err := secret.ReadFile(r.SecretFile)
	if err != nil {
		return s, control.Usage("%s", err)
	}
	if warning != "" {
		r.reportOccasionally("warning: " + warning)
	}
	return s, nil
}

// checkConfiguration validates the cluster configuration, if there is one.
func (r *run) checkConfiguration() error {
	if r.Configuration == "" {
		return nil
	}
	return r.CheckConfiguration()
}
