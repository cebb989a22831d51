package state

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// KeyStep is one step of a rotation of the heartbeat key.
type KeyStep string

// The steps, in their order.
const (
	KeyOffer KeyStep = "offer" // the new key is known: every node opens with it, nobody seals
	KeyUse   KeyStep = "use"   // every node seals with it; the old one still opens
	KeyDrop  KeyStep = "drop"  // the old one is forgotten
)

// KeyRotate moves a rotation of the heartbeat key one step on. ID is the new key's.
type KeyRotate struct {
	Step KeyStep `json:"step"`
	ID   uint32  `json:"id"`
	// Sealed is the new key, sealed under the cluster CA's key (offer only).
	Sealed []byte `json:"sealed,omitempty"`
	// CA is the generation of that CA.
	CA uint32 `json:"ca,omitempty"`
	// Held are the nodes that have said that they are ready for the step (use and drop). Refused unless
	// every owner is among them.
	Held     []ids.Node `json:"held,omitempty"`
	Operator string     `json:"operator,omitempty"`
}

// apply moves the ring one step on. A key is offered first, sealed with when all hold it, and the old one
// dropped when all seal with the new one. A packet that is not understood is no sign of life, so the steps
// that can make one so wait for every owner, and for every open fence: a condemned boot that still talks
// must be understood until it is proven dead (rule 11).
func (cmd KeyRotate) apply(c applyContext) Result {
	r := c.cloneKeyRing()
	deny := func(f string, a ...any) Result {
		return refuse(reason.RefusedOpen, "what", "a key rotation", "why", fmt.Sprintf(f, a...))
	}
	switch cmd.Step {
	case KeyOffer:
		if r.Rotating() {
			return deny("heartbeat key %d is still being rolled out", r.Newest())
		}
		if cmd.ID != r.Newest()+1 || len(cmd.Sealed) == 0 || len(cmd.Sealed) > MaxSealed {
			return refuse(reason.RefusedConfig,
				"why", fmt.Sprintf("heartbeat key %d does not follow key %d", cmd.ID, r.Newest()))
		}
		if cmd.CA != c.s.CA.Generation { // whoever has the old CA could read it
			return deny("the CA is being replaced, and a new key follows automatically")
		}
		r.Keys, r.Due = append(r.Keys, SealedKey{ID: cmd.ID, Sealed: slices.Clone(cmd.Sealed)}), false
	case KeyUse, KeyDrop:
		if !r.Rotating() || cmd.ID != r.Newest() || (cmd.Step == KeyUse) == (r.Use == cmd.ID) {
			return refuse(reason.RefusedConfig, "why", fmt.Sprintf("heartbeat key %d is not at that step of a rotation", cmd.ID))
		}
		if why := c.keyRotationBlocker(cmd.Held); why != "" {
			return deny("%s", why)
		}
		if r.Use = cmd.ID; cmd.Step == KeyDrop {
			r.Keys = slices.DeleteFunc(r.Keys, func(k SealedKey) bool { return k.ID != cmd.ID })
		}
	default:
		return refuse(reason.RefusedConfig, "why", "a key rotation has the steps offer, use and drop")
	}
	r.Changed = c.index
	c.s.Keys = r
	return Result{}
}

func (KeyRotate) describe() string { return genericDescription }

func (KeyRotate) event(*State, uint64) Event { return Event{} }

// keyRotationBlocker says what the next step of a rotation waits for, or "". held are the nodes that are ready.
func (c applyContext) keyRotationBlocker(held []ids.Node) string {
	for i := range c.s.Fences {
		if f := &c.s.Fences[i]; f.Open() {
			return string(f.Target.Node) + " is not confirmed down yet"
		}
	}
	for i := range c.s.Groups {
		if g := &c.s.Groups[i]; g.Epoch != 0 && !slices.Contains(held, g.Owner.Node) {
			return string(g.Owner.Node) + " is the active node of group " + string(g.Name) + " and has not confirmed the key"
		}
	}
	return ""
}
