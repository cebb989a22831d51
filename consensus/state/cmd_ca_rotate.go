package state

import (
	"encoding/hex"
	"fmt"

	"github.com/picket-ha/picket/consensus/reason"
)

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
