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

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/wire"
)

const (
	// rotationPeerTimeout is how long a rotation waits for a node that does not answer and owns nothing. It learns the
	// keys from the log when it is back. Until then nobody understands its heartbeats.
	rotationPeerTimeout = time.Minute
	// rotationPollInterval is how often a leader that rotates keys asks whether the others have them.
	rotationPollInterval = 200 * time.Millisecond
	// keyRequestInterval is how often a node without a leader asks the others for keys, and how long it waits for an answer.
	// It is also how soon a new leader continues a rotation.
	keyRequestInterval = time.Second
	// rotateCommandWait is how long picket key rotate waits for the end before it answers.
	rotateCommandWait = 8 * time.Second
)

// callGetKeys asks a node for its heartbeat keys.
const callGetKeys = "keys"

// HeldKeys are the heartbeat keys of a node: the ids of those that it can open, and of the one that it seals with.
type HeldKeys struct {
	Opens []uint32
	Seals uint32
}

// KeyManager has the heartbeat keys of this node, and rotates those of the cluster while this node leads.
type KeyManager struct {
	*TrustOptions
	authority *CAManager

	mu       sync.Mutex
	ring     pki.Ring
	lastErr  string // why newer keys could not be used
	progress rotationProgress
	changed  chan struct{}
}

// NotifyStateChanged makes Follow look for new keys in the log.
func (ks *KeyManager) NotifyStateChanged() { cluster.Wake(ks.changed) }

func (ks *KeyManager) handleGetKeys(context.Context, cluster.Call) ([]byte, error) {
	return json.Marshal(ks.Ring())
}

// rotationProgress is the rotation under way, as the leader sees it.
type rotationProgress struct {
	stepIndex  uint64    // the log index of the current step
	stepSeenAt time.Time // when this leader first saw that step
	readySince time.Time // since when all nodes are ready for the next step
	waitingFor []ids.Node
}

func sealLabel(id uint32) string { return fmt.Sprintf("heartbeat key %d", id) }

// WireKeys are the keys of a ring as heartbeats use them.
func WireKeys(r pki.Ring) []wire.Key {
	var out []wire.Key
	for _, k := range r.Keys {
		out = append(out, wire.Key{ID: k.ID, Secret: [wire.KeySize]byte(k.Secret)})
	}
	return out
}

// errCAMismatch says that a key of the log is sealed under an older or a newer CA than this node has now.
var errCAMismatch = errors.New("the CA is being rotated")

// unsealRing makes this node's ring from that of the log. The first key, which init made, is not in the log and
// comes from the ring that this node has. So does one that was sealed under a CA which has been replaced.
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
		if key := (pki.RingKey{ID: k.ID, Secret: secret}); k.ID == r.Use {
			out.Keys = slices.Insert(out.Keys, 0, key)
		} else {
			out.Keys = append(out.Keys, key)
		}
	}
	return out, out.Check()
}

// syncFromLog uses the keys of the log if they are newer. While an old log is read again, it never goes back to
// older keys. It reports whether the log has newer keys that this node cannot open.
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

// fetchFromPeers gets the newest keys from the other nodes. One that knows no leader needs that: the log does not reach
// a node whose heartbeats nobody understands. That happens if all of its keys were dropped between its join and its
// first start.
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

// installRing saves a newer ring, and then uses it. err is why there is none.
func (ks *KeyManager) installRing(r pki.Ring, err error) {
	if err == nil {
		err = pki.SaveRing(ks.Dir, r)
	}
	if err == nil {
		err = ks.UseKeys(WireKeys(r)...)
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

// Ring returns the keys that this node uses now.
func (ks *KeyManager) Ring() pki.Ring {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	return ks.ring
}

// proposeNewKey begins a rotation with a new random key.
func (ks *KeyManager) proposeNewKey(ctx context.Context, operator string) (uint32, error) {
	s := ks.State()
	id := s.Keys.Newest() + 1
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

// Rotate is the operator's command. It answers when the new key is in use everywhere, or says what the rotation
// waits for. The rotation continues by itself, whoever leads.
func (ks *KeyManager) Rotate(ctx context.Context, operator string) (control.Answer, error) {
	id, err := ks.proposeNewKey(ctx, operator)
	if err != nil {
		return control.Answer{}, err
	}
	timeout := time.After(rotateCommandWait)
	for {
		s := ks.State()
		if s.Keys.Use >= id && !s.Keys.Rotating() {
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

// Run uses new keys of the log, and continues a rotation while this node leads. held asks all nodes for the
// heartbeat keys that they have; those that do not answer are missing.
func (ks *KeyManager) Run(ctx context.Context, queryHeldKeys func(context.Context) map[ids.Node]HeldKeys) error {
	lastFetch := time.Now()
	return cluster.RunLoop(ctx, ks.changed, func(bool) time.Duration {
		if cannotUnseal := ks.syncFromLog(); (cannotUnseal || ks.Leader() == "") && time.Since(lastFetch) >= keyRequestInterval/2 {
			ks.fetchFromPeers(ctx)
			lastFetch = time.Now()
		}
		s := ks.State()
		if !ks.Leads() || (!s.Keys.Rotating() && !s.Keys.Due) {
			ks.setProgress(rotationProgress{})
			return keyRequestInterval
		}
		if err := ks.advanceRotation(ctx, s, queryHeldKeys); err != nil {
			ks.Log.Debug("heartbeat key rotation is waiting", "err", err)
		}
		return rotationPollInterval
	})
}

// advanceRotation proposes the next step when every node is ready for it.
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
	cmd := state.KeyRotate{Step: state.KeyUse, ID: s.Keys.Newest()}
	if s.Keys.Use == cmd.ID {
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
	switch {
	case len(r.waitingFor) > 0:
		r.readySince = time.Time{}
	case r.readySince.IsZero():
		r.readySince = time.Now()
	}
	ks.setProgress(r)
	if len(r.waitingFor) > 0 {
		return nil
	}
	// After this time a packet that was sealed with the old key is too old to count.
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

// Conditions reports that a rotation waits, and for which nodes.
func (ks *KeyManager) Conditions(s state.State) []plan.Condition {
	w := ids.Strings(ks.currentProgress().waitingFor)
	if len(w) == 0 || !s.Keys.Rotating() {
		return nil
	}
	return []plan.Condition{
		{Reason: reason.New(reason.KeyRotating, "id", fmt.Sprint(s.Keys.Newest()), "nodes", strings.Join(w, ", "))},
	}
}
