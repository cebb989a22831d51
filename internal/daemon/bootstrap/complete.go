package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/decide"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/secret"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// daemonTimeout bounds one round of requests to the local daemon.
const daemonTimeout = 10 * time.Second

// loadNode returns the files of the node that this machine is, or an error if the bootstrap configuration
// contradicts them or the cluster no longer has that node.
func (r *run) loadNode(ctx context.Context) (members.NodeFiles, error) {
	node, err := members.LoadMatchingNode(r.Paths, r.Bootstrap)
	if err != nil {
		return node, err
	}
	r.result.Node, r.result.ClusterID = node.Conf.Name, node.Conf.ClusterID
	if r.result.Joined { // A follower may not have applied the admission yet.
		return node, nil
	}
	if err := members.CheckStillMember(ctx, r.Paths, node.Conf, node.ID); err != nil {
		return node, control.Refused("", err.Error(), "")
	}
	return node, nil
}

// completeCluster starts the daemon of this node, and returns when the cluster is complete.
func (r *run) completeCluster(ctx context.Context) error {
	node, err := r.loadNode(ctx)
	if err != nil {
		return err
	}
	if !r.isDone() && r.Configuration != "" {
		if err := r.SavePasswords(); err != nil {
			return err
		}
	}
	howToStart, err := r.startDaemon(ctx)
	if err != nil {
		return err
	}
	for refusals := 0; ; {
		pause := localInterval
		pending, err := r.advance(ctx, node)
		var e *control.Error
		switch {
		case err == nil && len(pending) == 0:
			return r.markDone()
		case err == nil:
		case errors.As(err, &e) && e.Class == control.ClassRefused:
			// The cause may be a service or a device that is still being installed.
			refusals++
			pending, pause = []string{"the cluster refuses: " + err.Error()}, backoff(refusals)
		case e == nil || e.Class == control.ClassUsage:
			return err
		case howToStart != "" && !members.IsDaemonListening(r.Paths) && control.ReadStartError(r.Socket) == "":
			pending = []string{howToStart}
		default:
			pending = []string{err.Error()}
		}
		if err := r.wait(ctx, pause, pending...); err != nil {
			return err
		}
	}
}

// startDaemon enables and starts picket.service. If systemd cannot run the daemon, it returns instructions for
// starting it.
func (r *run) startDaemon(ctx context.Context) (howToStart string, err error) {
	for {
		started, notes, err := members.EnsureDaemonStarted(ctx, r.Paths)
		r.result.Changed = r.result.Changed || started
		switch {
		case err != nil: // At boot, systemd may hold the daemon back until the network is online.
			why := cmp.Or(control.ReadStartError(r.Socket), err.Error()) // systemctl reports only that the unit failed.
			if err := r.wait(ctx, 5*time.Second, "the daemon has not started: "+why); err != nil {
				return "", err
			}
		case !started && len(notes) > 0:
			return notes[0], nil
		default:
			for _, note := range notes {
				r.Report(note)
			}
			return "", nil
		}
	}
}

// advance takes the steps toward a complete cluster that are possible now, and returns what it has to wait for.
func (r *run) advance(ctx context.Context, node members.NodeFiles) (pending []string, err error) {
	if err := r.installFirstSecret(ctx, node); err != nil {
		return nil, err
	}
	if pending, err = r.findPending(ctx); err != nil || len(pending) > 0 || r.Configuration == "" || r.result.Revision != 0 {
		return pending, err
	}
	revision, err := r.ApplyConfiguration(ctx)
	if err != nil {
		return nil, err
	}
	if revision == 0 { // Another machine was faster.
		return r.findPending(ctx)
	}
	r.result.Changed, r.result.Applied, r.result.Revision = true, true, revision
	r.Report(fmt.Sprintf("all seeds are online, and %s was applied as revision %d", r.Configuration, revision))
	return nil, nil
}

// installFirstSecret lets the other seeds join if this machine has founded the cluster. It then discards the
// promise, which has served its purpose.
func (r *run) installFirstSecret(ctx context.Context, node members.NodeFiles) error {
	p, err := r.loadPromise()
	if err != nil || p.ID == "" {
		return err
	}
	if isFounder(node, p) {
		s, err := r.readSecret()
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, daemonTimeout)
		defer cancel()
		a, err := r.client().Operate(ctx, control.Operation{Kind: operate.BootstrapInstall, Text: s.Record(node.CA.Fingerprint()), Founding: p.ID})
		if err != nil {
			return err
		}
		r.result.Changed = r.result.Changed || a.Changed
	}
	return r.remove(promiseFile)
}

func isFounder(node members.NodeFiles, p decide.Promise) bool {
	return slices.ContainsFunc(node.Conf.Links, func(l config.Link) bool { return l.Addr == p.Founder })
}

func (r *run) client() *control.Client { return control.NewClient(r.Socket) }

// findPending returns the reasons why the cluster is not complete, apart from a missing configuration, and
// updates the revision in the result.
func (r *run) findPending(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, daemonTimeout)
	defer cancel()
	if r.isDone() { // Repeating a completed bootstrap must not depend on the other nodes.
		s, err := r.client().Status(ctx)
		isListed := slices.ContainsFunc(s.Nodes, func(n control.NodeStatus) bool { return n.Name == r.result.Node })
		if r.result.Revision = s.Revision; err != nil || isListed && (s.Revision != 0 || r.Configuration == "") {
			return nil, err
		}
	}
	op := control.Operation{Kind: operate.BootstrapProgress, Node: r.result.Node, Text: r.Configuration}
	for _, seed := range r.Seeds {
		op.Args = append(op.Args, seed.String())
	}
	a, err := r.client().Operate(ctx, op)
	r.result.Revision = a.Revision
	return a.Notes, operate.ExplainUnknownOperation(err, op, "this node's daemon or the leader")
}

// previewNode reports what completeCluster would do.
func (r *run) previewNode(ctx context.Context) error {
	node, err := r.loadNode(ctx)
	if err != nil {
		return err
	}
	if !members.IsDaemonStarted(ctx, r.Paths) {
		r.result.Changed, r.result.Pending = true, []string{"the daemon would be enabled and started"}
		return nil
	}
	pending, err := r.findPending(ctx)
	if err != nil {
		return err
	}
	if p, err := r.loadPromise(); err != nil {
		return err
	} else if isFounder(node, p) {
		r.result.Changed, pending = true, append(pending, "the secret would be installed, so that the other seeds can join")
	}
	if r.result.Pending = pending; r.Configuration != "" && r.result.Revision == 0 {
		r.result.Changed, r.result.Pending = true, append(pending, r.Configuration+" would be applied")
		return r.checkConfiguration()
	}
	return nil
}

// SecretRecord returns the text of the operation that installs the secret from a file in this node's cluster, and
// a warning about that file, if any. The text is public.
func SecretRecord(p config.Paths, file string) (record, warning string, err error) {
	s, warning, err := secret.ReadFile(file)
	if err != nil {
		return "", "", control.Usage("%s", err)
	}
	node, err := members.LoadFiles(p)
	if err != nil {
		return "", "", fmt.Errorf("%w; run the command as root on a cluster node", err)
	}
	return s.Record(node.CA.Fingerprint()), warning, nil
}
