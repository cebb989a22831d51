package members

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const (
	// rotationPeerTimeout is how long a key rotation waits for a node that does not respond and owns no groups.
	// That node learns the keys from the Raft log when it returns, and until then the other nodes cannot
	// decrypt its heartbeats.
	rotationPeerTimeout = time.Minute
	// rotationPollInterval is how often the leader checks which keys the nodes have during a rotation.
	rotationPollInterval = 200 * time.Millisecond
	// keyRequestInterval is how often a node without a leader requests keys from its peers, and how long it
	// waits for each response. It also bounds how long a new leader takes to resume a rotation.
	keyRequestInterval = time.Second
	// rotateCommandWait is how long "picket key rotate" and "picket ca rotate" wait for the rotation to finish
	// before they respond.
	rotateCommandWait = 8 * time.Second
)

// callGetKeys is the RPC method that returns a node's heartbeat keys.
const callGetKeys = "keys"

// HeldKeys identifies the heartbeat keys that a node has.
type HeldKeys struct {
	// Opens lists the IDs of the keys with which the node can decrypt heartbeats.
	Opens []uint32
	// Seals is the ID of the key with which the node encrypts its heartbeats.
	Seals uint32
}

// KeyManager holds this node's heartbeat keys and keeps them in step with the Raft log. On the leader, it also
// drives key rotations.
type KeyManager struct {
	*TrustOptions
	authority *CAManager

	mu       sync.Mutex
	ring     pki.Ring
	lastErr  string // why newer keys could not be installed, or ""
	progress rotationProgress
	changed  chan struct{}
}

// NotifyStateChanged wakes Run so that it checks the state for new keys.
func (ks *KeyManager) NotifyStateChanged() { cluster.Wake(ks.changed) }

func (ks *KeyManager) handleGetKeys(context.Context, cluster.Call) ([]byte, error) {
	return json.Marshal(ks.Ring())
}

// rotationProgress is the leader's record of the key rotation in progress.
type rotationProgress struct {
	stepIndex  uint64     // log index of the current step
	stepSeenAt time.Time  // when this leader first saw the step
	readySince time.Time  // when all nodes became ready for the next step
	confirmed  []ids.Node // nodes that had reported their readiness at readySince
	// waitingFor lists the nodes that hold up the next step.
	waitingFor []ids.Node
}

// sealLabel returns the label under which the CA seals the heartbeat key with the given ID.
func sealLabel(id uint32) string { return fmt.Sprintf("heartbeat key %d", id) }

// ToWireKeys converts the keys of a ring to the form that the heartbeat transport uses.
func ToWireKeys(r pki.Ring) []wire.Key {
	var out []wire.Key
	for _, k := range r.Keys {
		out = append(out, wire.Key{ID: k.ID, Secret: [wire.KeySize]byte(k.Secret)})
	}
	return out
}

// errCAMismatch indicates that this node's CA is older or newer than the one that the Raft log uses to seal
// heartbeat keys.
var errCAMismatch = errors.New("the CA is being rotated")

// unsealRing builds this node's key ring from the ring r in the Raft log. Two kinds of keys are taken from
// current instead: the first key, which Init generated and the log does not contain, and a key that was sealed
// under a CA that has since been replaced.
func (ks *KeyManager) unsealRing(r state.KeyRing, current pki.Ring) (pki.Ring, error) {
	out := pki.Ring{Changed: r.Changed}
	for _, k := range r.Keys {
		secret := current.Key(k.ID)
		if len(k.Sealed) > 0 {
			opened, err := ks.authority.CA().Unseal(sealLabel(k.ID), k.Sealed)
			if err == nil {
				secret = opened
			} else if secret == nil {
				return out, fmt.Errorf("%w: %w", errCAMismatch, err)
			}
		}
		if secret == nil {
			return out, fmt.Errorf("heartbeat key %d is missing on this node: %s", k.ID, ks.Paths.RejoinInstructions(string(ks.Self())))
		}
		if key := (pki.RingKey{ID: k.ID, Secret: secret}); k.ID == r.SealingID {
			out.Keys = slices.Insert(out.Keys, 0, key)
		} else {
			out.Keys = append(out.Keys, key)
		}
	}
	return out, out.Check()
}

// syncFromLog installs the keys from the Raft log if they are newer than this node's, so a replay of the log
// never reverts to older keys. It reports whether the log has newer keys that this node's CA cannot unseal.
func (ks *KeyManager) syncFromLog() (cannotUnseal bool) {
	s := ks.State()
	current := ks.Ring()
	if s.Keys.Changed <= current.Changed {
		return false
	}
	r, err := ks.unsealRing(s.Keys, current)
	if errors.Is(err, errCAMismatch) {
		return true
	}
	ks.installRing(r, err)
	return false
}

// fetchFromPeers requests the heartbeat keys of the other nodes and installs the newest. A node that knows no
// leader needs this, because the Raft log does not reach a node whose heartbeats nobody can decrypt. That
// happens if all of its keys were retired between its join and its first start.
func (ks *KeyManager) fetchFromPeers(ctx context.Context) {
	for _, p := range ks.Peers.Others() {
		ctx, cancel := context.WithTimeout(ctx, keyRequestInterval)
		b, err := ks.CallIdempotent(ctx, p.Name, callGetKeys, nil)
		cancel()
		if err != nil {
			continue
		}
		if r, err := pki.ParseRing(b); err == nil && r.Changed > ks.Ring().Changed {
			ks.installRing(r, nil)
		}
	}
}

// installRing saves r to disk and then starts using it. If the caller could not build the ring, it passes that
// error as err, which is logged like a failure to install the ring.
func (ks *KeyManager) installRing(r pki.Ring, err error) {
	if err == nil {
		err = pki.SaveRing(ks.Dir, r)
	}
	if err == nil {
		err = ks.UseKeys(ToWireKeys(r)...)
	}
	ks.mu.Lock()
	defer ks.mu.Unlock()
	if err != nil {
		if text := err.Error(); ks.lastErr != text {
			ks.lastErr = text
			ks.Log.Error("failed to install the new heartbeat keys; will retry", "code", reason.SettingsNotApplied, "err", err)
		}
		return
	}
	ks.ring, ks.lastErr = r, ""
	ks.Log.Info("updated the heartbeat keys", "seals", r.SealingKeyID(), "keys", len(r.Keys), "index", r.Changed)
}

// Ring returns the heartbeat keys that this node currently uses.
func (ks *KeyManager) Ring() pki.Ring {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	return ks.ring
}

// proposeNewKey starts a rotation by proposing a new random key, sealed under the CA. It returns the key's ID.
func (ks *KeyManager) proposeNewKey(ctx context.Context, operator string) (uint32, error) {
	s := ks.State()
	id := s.Keys.NewestKeyID() + 1
	key, err := pki.NewHeartbeatKey()
	if err != nil {
		return id, err
	}
	ca := ks.authority.CA()
	sealed, err := ca.Seal(sealLabel(id), key[:])
	if err != nil {
		return id, err
	}
	_, err = ks.Propose(ctx, state.KeyRotate{Step: state.KeyOffer, ID: id, Sealed: sealed, CA: ca.Generation, Operator: operator})
	return id, err
}

// Rotate implements "picket key rotate". It returns when all nodes use the new key, or after rotateCommandWait
// with a list of the nodes that the rotation is waiting for. The rotation continues automatically, even if the
// leader changes.
func (ks *KeyManager) Rotate(ctx context.Context, operator string) (control.Answer, error) {
	id, err := ks.proposeNewKey(ctx, operator)
	if err != nil {
		return control.Answer{}, err
	}
	timeout := time.After(rotateCommandWait)
	for {
		s := ks.State()
		if s.Keys.SealingID >= id && !s.Keys.Rotating() {
			return control.Answer{
				Index: s.Keys.Changed,
				Text:  fmt.Sprintf("heartbeat key %d is in use on all nodes, and the old key has been removed", id),
			}, nil
		}
		select {
		case <-time.After(20 * time.Millisecond):
			continue
		case <-timeout:
		case <-ctx.Done():
		}
		text := fmt.Sprintf("rotation to heartbeat key %d continues in the background (see picket status)", id)
		if w := ids.Strings(ks.currentProgress().waitingFor); len(w) > 0 {
			text += "; it is waiting for " + strings.Join(w, ", ")
		}
		return control.Answer{Index: s.Keys.Changed, Text: text}, nil
	}
}

// Run installs new keys from the Raft log and, while this node is the leader, advances rotations, until ctx is
// canceled. queryHeldKeys must return the heartbeat keys of all nodes, and omit the nodes that do not respond.
func (ks *KeyManager) Run(ctx context.Context, queryHeldKeys func(context.Context) map[ids.Node]HeldKeys) error {
	lastFetch := time.Now()
	return cluster.RunLoop(ctx, ks.changed, func(bool) time.Duration {
		if cannotUnseal := ks.syncFromLog(); (cannotUnseal || ks.Leader() == "") && time.Since(lastFetch) >= keyRequestInterval/2 {
			ks.fetchFromPeers(ctx)
			lastFetch = time.Now()
		}
		s := ks.State()
		if !ks.Leads() || (!s.Keys.Rotating() && !s.Keys.IsRotationDue) {
			ks.setProgress(rotationProgress{})
			return keyRequestInterval
		}
		if err := ks.advanceRotation(ctx, s, queryHeldKeys); err != nil {
			ks.Log.Debug("heartbeat key rotation is waiting", "err", err)
		}
		return rotationPollInterval
	})
}

// advanceRotation starts a rotation that is due, or proposes the next step of the current one when every node
// is ready for it.
func (ks *KeyManager) advanceRotation(ctx context.Context, s state.State, queryHeldKeys func(context.Context) map[ids.Node]HeldKeys) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if !s.Keys.Rotating() {
		if ks.authority.CA().Generation != s.CA.Generation {
			return errCAMismatch
		}
		_, err := ks.proposeNewKey(ctx, "picket: a former node knows the old key")
		return err
	}
	cmd := state.KeyRotate{Step: state.KeyUse, ID: s.Keys.NewestKeyID()}
	if s.Keys.SealingID == cmd.ID {
		cmd.Step = state.KeyDrop
	}
	r := ks.currentProgress()
	if r.stepIndex != s.Keys.Changed {
		r = rotationProgress{stepIndex: s.Keys.Changed, stepSeenAt: time.Now()}
	}
	reports := queryHeldKeys(ctx)
	r.waitingFor = nil
	for _, x := range s.Nodes {
		rep, ok := reports[x.Name]
		switch {
		case ok && (rep.Seals == cmd.ID || (cmd.Step == state.KeyUse && slices.Contains(rep.Opens, cmd.ID))):
			cmd.Held = append(cmd.Held, x.Name)
		case len(s.OwningBoots(x.Name)) > 0:
			r.waitingFor = append(r.waitingFor, x.Name)
		case !ok && (x.Up.IsZero() || x.Left || time.Since(r.stepSeenAt) > rotationPeerTimeout):
		default:
			r.waitingFor = append(r.waitingFor, x.Name)
		}
	}
	// A node never returns to an older key, so a report that is merely missing does not revoke its confirmation.
	mayUseOldKey := func(n ids.Node) bool {
		_, reported := reports[n]
		return reported || !slices.Contains(r.confirmed, n)
	}
	switch {
	case slices.ContainsFunc(r.waitingFor, mayUseOldKey):
		r.readySince, r.confirmed = time.Time{}, nil
	case r.readySince.IsZero():
		r.readySince, r.confirmed = time.Now(), cmd.Held
	}
	ks.setProgress(r)
	if len(r.waitingFor) > 0 {
		return nil
	}
	// Keep the old key until any packet that was sealed with it is too old to be accepted anyway.
	if cmd.Step == state.KeyDrop && time.Since(r.readySince) < max(s.Config.Timing.Dead, time.Second) {
		return nil
	}
	_, err := ks.Propose(ctx, cmd)
	return err
}

func (ks *KeyManager) currentProgress() rotationProgress {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	return ks.progress
}

func (ks *KeyManager) setProgress(r rotationProgress) {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	ks.progress = r
}

// Conditions returns a condition that names the nodes for which a rotation is waiting, if there are any.
func (ks *KeyManager) Conditions(s state.State) []plan.Condition {
	w := ids.Strings(ks.currentProgress().waitingFor)
	if len(w) == 0 || !s.Keys.Rotating() {
		return nil
	}
	return []plan.Condition{
		{Reason: reason.New(reason.KeyRotating, "id", fmt.Sprint(s.Keys.NewestKeyID()), "nodes", strings.Join(w, ", "))},
	}
}
