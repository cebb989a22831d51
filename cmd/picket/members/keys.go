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
	// keyTimeout is how long a rotation waits for a node that does not answer and owns nothing. It learns the
	// keys from the log when it is back. Until then nobody understands its heartbeats.
	keyTimeout = time.Minute
	// keyTick is how often a leader that rotates keys asks whether the others have them.
	keyTick = 200 * time.Millisecond
	// keyAsk is how often a node without a leader asks the others for keys, and how long it waits for an answer.
	// It is also how soon a new leader continues a rotation.
	keyAsk = time.Second
	// keyAnswer is how long picket key rotate waits for the end before it answers.
	keyAnswer = 8 * time.Second
)

// callKeys asks a node for its heartbeat keys.
const callKeys = "keys"

// HeldKeys are the heartbeat keys of a node: the ids of those that it can open, and of the one that it seals with.
type HeldKeys struct {
	Opens []uint32
	Seals uint32
}

// Keys has the heartbeat keys of this node, and rotates those of the cluster while this node leads.
type Keys struct {
	*TrustOptions
	authority *Authority

	mu       sync.Mutex
	ring     pki.Ring
	failed   string // why newer keys could not be used
	rotating rotation
	changed  chan struct{}
}

// Changed makes Follow look for new keys in the log.
func (ks *Keys) Changed() { cluster.Wake(ks.changed) }

func (ks *Keys) answer(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(ks.Ring()) }

// rotation is the rotation under way, as the leader sees it.
type rotation struct {
	changed uint64    // the log index of the current step
	began   time.Time // when this leader first saw that step
	ready   time.Time // since when all nodes are ready for the next step
	waits   []ids.Node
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

// errOtherCA says that a key of the log is sealed under an older or a newer CA than this node has now.
var errOtherCA = errors.New("the CA is being rotated")

// ringOf makes this node's ring from that of the log. The first key, which init made, is not in the log and
// comes from the ring that this node has. So does one that was sealed under a CA which has been replaced.
func (ks *Keys) ringOf(r state.KeyRing, have pki.Ring) (pki.Ring, error) {
	out := pki.Ring{Changed: r.Changed}
	for _, k := range r.Keys {
		secret := have.Key(k.ID)
		if len(k.Sealed) > 0 {
			opened, err := ks.authority.CA().Unseal(sealLabel(k.ID), k.Sealed)
			if err == nil {
				secret = opened
			} else if secret == nil {
				return out, fmt.Errorf("%w: %w", errOtherCA, err)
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

// refresh uses the keys of the log if they are newer. While an old log is read again, it never goes back to
// older keys. It reports whether the log has newer keys that this node cannot open.
func (ks *Keys) refresh() (lacks bool) {
	s := ks.State()
	have := ks.Ring()
	if s.Keys.Changed <= have.Changed {
		return false
	}
	r, err := ks.ringOf(s.Keys, have)
	if errors.Is(err, errOtherCA) {
		return true
	}
	ks.take(r, err)
	return false
}

// ask gets the newest keys from the other nodes. One that knows no leader needs that: the log does not reach
// a node whose heartbeats nobody understands. That happens if all of its keys were dropped between its join and its
// first start.
func (ks *Keys) ask(ctx context.Context) {
	for _, p := range ks.Peers.Others() {
		ctx, cancel := context.WithTimeout(ctx, keyAsk)
		b, err := ks.CallIdempotent(ctx, p.Name, callKeys, nil)
		cancel()
		if err != nil {
			continue
		}
		if r, err := pki.ParseRing(b); err == nil && r.Changed > ks.Ring().Changed {
			ks.take(r, nil)
		}
	}
}

// take saves a newer ring, and then uses it. err is why there is none.
func (ks *Keys) take(r pki.Ring, err error) {
	if err == nil {
		err = pki.SaveRing(ks.Dir, r)
	}
	if err == nil {
		err = ks.UseKeys(WireKeys(r)...)
	}
	ks.mu.Lock()
	defer ks.mu.Unlock()
	if err != nil {
		if text := err.Error(); ks.failed != text {
			ks.failed = text
			ks.Log.Error("failed to install the new heartbeat keys; will retry", "code", reason.SettingsNotApplied, "err", err)
		}
		return
	}
	ks.ring, ks.failed = r, ""
	ks.Log.Info("updated the heartbeat keys", "seals", r.SealingKeyID(), "keys", len(r.Keys), "index", r.Changed)
}

// Ring returns the keys that this node uses now.
func (ks *Keys) Ring() pki.Ring {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	return ks.ring
}

// offer begins a rotation with a new random key.
func (ks *Keys) offer(ctx context.Context, who string) (uint32, error) {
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
	_, err = ks.Propose(ctx, state.KeyRotate{Step: state.KeyOffer, ID: id, Sealed: sealed, CA: ca.Generation, Operator: who})
	return id, err
}

// Rotate is the operator's command. It answers when the new key is in use everywhere, or says what the rotation
// waits for. The rotation continues by itself, whoever leads.
func (ks *Keys) Rotate(ctx context.Context, who string) (control.Answer, error) {
	id, err := ks.offer(ctx, who)
	if err != nil {
		return control.Answer{}, err
	}
	end := time.After(keyAnswer)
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
		case <-end:
		case <-ctx.Done():
		}
		text := fmt.Sprintf("rotation to heartbeat key %d continues in the background (see picket status)", id)
		if w := ids.Strings(ks.rotation().waits); len(w) > 0 {
			text += "; it is waiting for " + strings.Join(w, ", ")
		}
		return control.Answer{Index: s.Keys.Changed, Text: text}, nil
	}
}

// Follow uses new keys of the log, and continues a rotation while this node leads. held asks all nodes for the
// heartbeat keys that they have; those that do not answer are missing.
func (ks *Keys) Follow(ctx context.Context, held func(context.Context) map[ids.Node]HeldKeys) error {
	asked := time.Now()
	return cluster.RunLoop(ctx, ks.changed, func(bool) time.Duration {
		if lacks := ks.refresh(); (lacks || ks.Leader() == "") && time.Since(asked) >= keyAsk/2 {
			ks.ask(ctx)
			asked = time.Now()
		}
		s := ks.State()
		if !ks.Leads() || (!s.Keys.Rotating() && !s.Keys.Due) {
			ks.setRotation(rotation{})
			return keyAsk
		}
		if err := ks.rotateOn(ctx, s, held); err != nil {
			ks.Log.Debug("heartbeat key rotation is waiting", "err", err)
		}
		return keyTick
	})
}

// rotateOn proposes the next step when every node is ready for it.
func (ks *Keys) rotateOn(ctx context.Context, s state.State, held func(context.Context) map[ids.Node]HeldKeys) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if !s.Keys.Rotating() {
		if ks.authority.CA().Generation != s.CA.Generation {
			return errOtherCA
		}
		_, err := ks.offer(ctx, "picket: a former node knows the old key")
		return err
	}
	cmd := state.KeyRotate{Step: state.KeyUse, ID: s.Keys.Newest()}
	if s.Keys.Use == cmd.ID {
		cmd.Step = state.KeyDrop
	}
	r := ks.rotation()
	if r.changed != s.Keys.Changed {
		r = rotation{changed: s.Keys.Changed, began: time.Now()}
	}
	reports := held(ctx)
	r.waits = nil
	for _, x := range s.Nodes {
		rep, ok := reports[x.Name]
		switch {
		case ok && (rep.Seals == cmd.ID || (cmd.Step == state.KeyUse && slices.Contains(rep.Opens, cmd.ID))):
			cmd.Held = append(cmd.Held, x.Name)
		case len(s.OwningBoots(x.Name)) > 0:
			r.waits = append(r.waits, x.Name)
		case !ok && (x.Up.IsZero() || x.Left || time.Since(r.began) > keyTimeout):
		default:
			r.waits = append(r.waits, x.Name)
		}
	}
	switch {
	case len(r.waits) > 0:
		r.ready = time.Time{}
	case r.ready.IsZero():
		r.ready = time.Now()
	}
	ks.setRotation(r)
	if len(r.waits) > 0 {
		return nil
	}
	// After this time a packet that was sealed with the old key is too old to count.
	if cmd.Step == state.KeyDrop && time.Since(r.ready) < max(s.Config.Timing.Dead, time.Second) {
		return nil
	}
	_, err := ks.Propose(ctx, cmd)
	return err
}

func (ks *Keys) rotation() rotation {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	return ks.rotating
}

func (ks *Keys) setRotation(r rotation) {
	ks.mu.Lock()
	defer ks.mu.Unlock()
	ks.rotating = r
}

// Conditions reports that a rotation waits, and for which nodes.
func (ks *Keys) Conditions(s state.State) []plan.Condition {
	w := ids.Strings(ks.rotation().waits)
	if len(w) == 0 || !s.Keys.Rotating() {
		return nil
	}
	return []plan.Condition{
		{Reason: reason.New(reason.KeyRotating, "id", fmt.Sprint(s.Keys.Newest()), "nodes", strings.Join(w, ", "))},
	}
}
