package drbd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// This file implements "proof: replication". See "Fencing by replication" in DESIGN.md.

// confirmRequest, followed by an epoch, asks the owner whether its writes wait for the sender. confirmResponse says that they do.
const confirmRequest, confirmResponse = "confirm", "writes wait"

// memo is the path of a file that holds one value. It survives a restart of the daemon, but not a reboot.
type memo string

func (m memo) read() string {
	text, _ := os.ReadFile(string(m)) // A missing file holds no value.
	return string(text)
}

func (m memo) covers(e ids.Epoch) bool { return m.read() == fmt.Sprint(uint64(e)) }

func (m memo) record(value any) error {
	if err := os.MkdirAll(filepath.Dir(string(m)), 0o700); err != nil {
		return err
	}
	return os.WriteFile(string(m), fmt.Append(nil, value), 0o600)
}

func (m memo) forget() error {
	if err := os.Remove(string(m)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// mustStayDisconnected reports whether a connection could release the writes of a deposed primary. That does not depend on the
// setting, which may have been removed since.
func mustStayDisconnected(v resources.View) bool { return v.Deposed || v.FormerPrimary != "" }

func (s status) isStandAlone() bool {
	return !slices.ContainsFunc(s.links, func(l link) bool { return l.connection != "StandAlone" })
}

// tendProof obtains the owner's confirmation, and detaches from an owner that has been deposed. It adds the outcome to c.
func (r *replica) tendProof(ctx context.Context, s snapshot, c *resources.ReplicaStatus) {
	var err error
	switch v := s.view; {
	case v.Owner == "" || v.Owner == v.Self || s.primary:
	case v.Deposed && !v.Passive:
		err = r.detach(ctx, s)
		c.Detached = err == nil
	case v.Passive || s.disk != diskUpToDate: // An administrator may run any command now.
		err = r.confirmed.forget()
	case r.isProof && c.Is == state.CopyReady && !r.confirmed.covers(v.Epoch):
		err = r.requestConfirmation(ctx, s)
	}
	if err != nil && c.Why == "" {
		c.Why = "the replica cannot take over without fencing: " + err.Error()
	}
}

// awaitComparison keeps a secondary that could not detach from being promoted while the former owner is back and may have newer data.
func (r *replica) awaitComparison(s snapshot, c *resources.ReplicaStatus) {
	var err error
	switch v, former := s.view, s.view.Node(ids.Node(r.mayBeAhead.read())); {
	case v.Deposed && v.Owner != v.Self && !c.Detached:
		if former.Name != v.Owner {
			err = r.mayBeAhead.record(v.Owner)
		}
	case c.Detached || !former.Complete || s.linkTo(former.Name).isInSync():
		err = r.mayBeAhead.forget()
	case !former.Up || c.Is != state.CopyReady || s.primary:
	case former.Copy.Is == state.CopyFailed || former.Copy.Is == state.CopyStopped:
		c.Is, c.Why = state.CopyFailed, string(former.Name)+" may have newer data: bring DRBD up there, or stop picket there to continue without its last writes"
	default:
		c.Is, c.Why = state.CopyBusy, "DRBD is connecting to "+string(former.Name)+", which may have newer data"
	}
	if err != nil && c.Is == state.CopyReady {
		c.Is, c.Why = state.CopyFailed, err.Error()
	}
}

// requestConfirmation does nothing unless this node sees a working connection, because the owner might otherwise answer for an
// earlier one whose loss it has not noticed.
func (r *replica) requestConfirmation(ctx context.Context, s snapshot) error {
	v, l := s.view, s.linkTo(s.view.Owner)
	if !l.isInSync() || !l.primary || !v.Node(v.Owner).Up || v.Leaving {
		return nil
	}
	if err := r.checkKernelOptions(ctx, s.status); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	response, err := r.cluster.Ask(ctx, v.Owner, confirmRequest, fmt.Sprint(uint64(v.Epoch)))
	switch {
	case err == nil && response == confirmResponse:
		return r.confirmed.record(uint64(v.Epoch))
	case !v.Node(v.Self).Complete: // The owner may not have seen the end of the resynchronization yet.
		return nil
	case err != nil || response == "":
		return fmt.Errorf("%s has not confirmed that its writes wait for this replica", v.Owner)
	}
	return fmt.Errorf("on %s, %s", v.Owner, response)
}

// checkWaitsFor returns nil if this node is the primary of the given epoch, and its kernel acknowledges no write without node n.
func (r *replica) checkWaitsFor(ctx context.Context, n ids.Node, epoch string) (err error) {
	s := snapshot{view: r.cluster.View(), conf: *r.conf.Load()}
	s.status, err = r.readStatus(ctx)
	switch {
	case err != nil:
		return err
	case !r.isProof || s.view.Owner != s.view.Self || fmt.Sprint(uint64(s.view.Epoch)) != epoch || !s.primary:
		return errors.New("the group has not started with 'proof: replication'")
	case !s.linkTo(n).isInSync():
		return errors.New("DRBD does not consider this replica to be in sync")
	}
	if err := s.conf.checkSafety(r.name, false, "/usr/bin/picket"); err != nil { // An adopted primary may have any handler.
		return err
	}
	return r.checkKernelOptions(ctx, s.status)
}

// checkKernelOptions checks the options that are in effect, which can differ from those in the files.
func (r *replica) checkKernelOptions(ctx context.Context, s status) error {
	text, err := r.run(ctx, "drbdsetup", "show", r.name, "--show-defaults")
	if err != nil {
		return err
	}
	text = strings.Join(strings.Fields(text), " ")
	if strings.Count(text, " fencing resource-and-stonith;") != len(s.minors) || !strings.Contains(text, " protocol C;") ||
		!strings.Contains(text, " on-no-data-accessible suspend-io;") || strings.Contains(text, " on-io-error pass_on;") {
		return errors.New("DRBD is running with other options than docs/how-to/drbd.md requires")
	}
	return nil
}

// detach returns nil once the deposed owner can complete no write that this node lacks.
func (r *replica) detach(ctx context.Context, s snapshot) (err error) {
	if !r.confirmed.covers(s.view.Epoch) {
		return fmt.Errorf("it has restarted or was not connected, so %s may have continued without it", s.view.Owner)
	}
	if !s.isStandAlone() {
		// A graceful disconnection would let the primary continue alone.
		if err := r.runDrbdadm(ctx, "disconnect", "--force"); err != nil {
			return err
		}
	}
	s.status, err = r.readStatus(ctx)
	switch {
	case err != nil:
		return err
	case !s.isStandAlone():
		return errors.New("DRBD is still connected")
	case s.disk != diskUpToDate:
		return errors.Join(errors.New("the disk is not up to date"), r.confirmed.forget())
	}
	return nil
}

// errAdjustDeferred means that DRBD's files cannot safely be applied at the moment.
var errAdjustDeferred = errors.New("DRBD's configuration cannot be applied until the peer has left the in-sync set")

// prepareAdjust makes it safe to run "drbdadm adjust", which may attach a disk or disconnect gracefully. It reports whether that
// command has anything to do, so that a restart of the daemon does not cost the ability to fail over.
func (r *replica) prepareAdjust(ctx context.Context, s snapshot) (needed bool, err error) {
	if !r.isProof || !s.up {
		return true, r.confirmed.forget()
	}
	commands, err := r.run(ctx, "drbdadm", "--dry-run", "adjust", r.name)
	if err != nil || strings.TrimSpace(commands) == "" {
		return false, err
	}
	if s.view.Owner != s.view.Self {
		return true, r.confirmed.forget()
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	for _, p := range s.otherNodes() {
		if !s.hasGoodData() || r.cluster.Exclude(ctx, p.Name, "DRBD's configuration is being applied", 0) != nil {
			return false, errAdjustDeferred
		}
	}
	return true, nil
}

// raiseDisconnected brings the resource up without a connection, for which "drbdadm adjust" has no option in DRBD 8.4. It
// takes the resource down again if that fails, so that the next attempt can start afresh.
func (r *replica) raiseDisconnected(ctx context.Context) error {
	if err := r.confirmed.forget(); err != nil {
		return err
	}
	for _, command := range []string{"new-resource", "new-minor", "attach"} {
		if err := r.runDrbdadm(ctx, command); err != nil {
			_, _ = r.run(ctx, "drbdsetup", "down", r.name) // The first error explains more.
			return err
		}
	}
	return nil
}
