package state

import (
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// KeyStep is one step of a heartbeat key rotation.
type KeyStep string

// The steps of a rotation, in order.
const (
	KeyOffer KeyStep = "offer" // every node accepts the new key, but none sends with it
	KeyUse   KeyStep = "use"   // every node sends with the new key and still accepts the old one
	KeyDrop  KeyStep = "drop"  // the old key is removed
)

// KeyRotate advances a heartbeat key rotation by one step. ID is the ID of the new key.
type KeyRotate struct {
	Step KeyStep `json:"step"`
	ID   uint32  `json:"id"`
	// Sealed is the new key, sealed under the key of the cluster's CA. It is used only by KeyOffer.
	Sealed []byte `json:"sealed,omitempty"`
	// CA is the generation of that CA.
	CA uint32 `json:"ca,omitempty"`
	// Held lists the nodes that have reported that they are ready for a KeyUse or KeyDrop step. The step is
	// refused unless the list includes every owner.
	Held     []ids.Node `json:"held,omitempty"`
	Operator string     `json:"operator,omitempty"`
}

// apply advances the rotation. A node that cannot open a heartbeat does not count it as a sign of life. The use
// and drop steps could cause that, so they wait for every owner to be ready and for every open fence to be
// confirmed: the heartbeats of a boot that is marked for fencing must remain readable until it is confirmed
// down (rule 11).
func (cmd KeyRotate) apply(c applyContext) Result {
	r := c.cloneKeyRing()
	deny := func(f string, a ...any) Result {
		return refuse(reason.RefusedOpen, "what", "a key rotation", "why", fmt.Sprintf(f, a...))
	}
	switch cmd.Step {
	case KeyOffer:
		if r.Rotating() {
			return deny("heartbeat key %d is still being rolled out", r.NewestKeyID())
		}
		if cmd.ID != r.NewestKeyID()+1 || len(cmd.Sealed) == 0 || len(cmd.Sealed) > MaxSealed {
			return refuse(reason.RefusedConfig,
				"why", fmt.Sprintf("heartbeat key %d does not follow key %d", cmd.ID, r.NewestKeyID()))
		}
		if cmd.CA != c.s.CA.Generation { // Anyone who has the old CA's key could unseal the new heartbeat key.
			return deny("the CA is being replaced, and a new key follows automatically")
		}
		r.Keys, r.IsRotationDue = append(r.Keys, SealedKey{ID: cmd.ID, Sealed: slices.Clone(cmd.Sealed)}), false
	case KeyUse, KeyDrop:
		if !r.Rotating() || cmd.ID != r.NewestKeyID() || (cmd.Step == KeyUse) == (r.SealingID == cmd.ID) {
			return refuse(reason.RefusedConfig, "why", fmt.Sprintf("heartbeat key %d is not at that step of a rotation", cmd.ID))
		}
		if why := c.keyRotationBlocker(cmd.Held); why != "" {
			return deny("%s", why)
		}
		if r.SealingID = cmd.ID; cmd.Step == KeyDrop {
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

// event reports only the first step, because the others follow automatically.
func (cmd KeyRotate) event(*State, uint64) Event {
	if cmd.Step != KeyOffer || cmd.Operator == "" {
		return Event{}
	}
	return nodeEvent("", "the replacement of the heartbeat key with key %d was requested by %s", cmd.ID, cmd.Operator)
}

// keyRotationBlocker describes what prevents the next step of a rotation, or returns "" if nothing does. held
// lists the nodes that are ready.
func (c applyContext) keyRotationBlocker(held []ids.Node) string {
	for i := range c.s.Fences {
		if f := &c.s.Fences[i]; f.IsOpen() {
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

// Authority identifies the cluster's certificate authority. The zero value denotes the CA that init created.
// The CA's private key is never in the Raft log.
type Authority struct {
	// Generation is the number of times that the CA has been replaced.
	Generation uint32 `json:"generation"`
	// Fingerprint is the hex SHA-256 hash of the CA's certificate.
	Fingerprint string `json:"fingerprint"`
}

// CARotate replaces the cluster's CA with one that a majority of the nodes already have on disk.
type CARotate struct {
	Authority
	Operator string `json:"operator,omitempty"`
}

// apply also invalidates everything that depends on the old CA. It removes the join tokens and suspends the
// bootstrap secret, which pin that CA, and requests a rotation of the heartbeat keys, which are sealed under it.
func (cmd CARotate) apply(c applyContext) Result {
	if b, err := hex.DecodeString(cmd.Fingerprint); err != nil || len(b) != 32 || cmd.Generation != c.s.CA.Generation+1 {
		return refuse(reason.RefusedConfig,
			"why", fmt.Sprintf("CA %d does not follow CA %d, or has no fingerprint", cmd.Generation, c.s.CA.Generation))
	}
	// Until a node has the new CA, it and its peers can authenticate each other only by their recorded keys.
	for i := range c.s.Nodes {
		if n := &c.s.Nodes[i]; n.Key == "" {
			return refuse(reason.RefusedOpen, "what", "the recorded node keys",
				"why", "the Raft log has no key for "+string(n.Name)+"; remove that node and join it again")
		}
	}
	c.s.CA, c.s.Tokens = cmd.Authority, nil
	c.s.Bootstrap.Secret, c.s.Bootstrap.Suspended = BootstrapSecret{}, c.s.Bootstrap.CurrentKey()
	c.s.Keys = c.cloneKeyRing()
	c.s.Keys.IsRotationDue = true
	return Result{}
}

func (CARotate) describe() string { return "replacement of the CA" }

func (cmd CARotate) event(*State, uint64) Event {
	return nodeEvent("", "the cluster's CA was replaced by %s; the new one has the fingerprint %s", cmd.Operator, cmd.Fingerprint)
}

// TokenMint stores the hash of a new join token.
type TokenMint struct {
	Hash    string `json:"hash"`
	Expires int64  `json:"expires"` // Unix ms
	By      string `json:"by"`
}

func (cmd TokenMint) apply(c applyContext) Result {
	if b, err := hex.DecodeString(cmd.Hash); err != nil || len(b) != 32 ||
		slices.ContainsFunc(c.s.Tokens, func(t Token) bool { return t.Hash == cmd.Hash }) {
		return refuse(reason.RefusedToken, "why", "its hash is not a hexadecimal SHA-256 hash, or is already in use")
	}
	c.s.Tokens = keepLast(
		append(slices.Clone(c.s.Tokens), Token{Hash: cmd.Hash, Expires: cmd.Expires, By: clip(cmd.By)}), MaxTokens)
	return Result{}
}

func (TokenMint) describe() string { return "join token" }

func (cmd TokenMint) event(*State, uint64) Event {
	return nodeEvent("", "a join token was created by %s", cmd.By)
}
