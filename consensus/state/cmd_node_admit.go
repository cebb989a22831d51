package state

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeAdmit adds a node to the cluster. The first node needs no join token, and every later one consumes a
// token.
type NodeAdmit struct {
	Name      ids.Node   `json:"name"`
	Role      Role       `json:"role"`
	Links     []LinkAddr `json:"links"`
	TokenHash string     `json:"token_hash,omitempty"`
	// Key is the hex SHA-256 hash of the public key (PKIX DER) in the node's certificate. It is "" in entries
	// from versions that did not record it.
	Key string `json:"key,omitempty"`
}

func (cmd NodeAdmit) apply(c applyContext) Result {
	if err := ids.CheckName("node name", string(cmd.Name)); err != nil {
		return refuse(reason.RefusedConfig, "why", err.Error())
	}
	if cmd.Role == ReplicaOnly {
		if r := c.checkReplicaOnlyAdmission(cmd.Name); !r.OK() {
			return r
		}
	} else if cmd.Role != Member && cmd.Role != Witness {
		return refuse(reason.RefusedConfig, "why", "role must be member, witness or replica")
	}
	if b, err := hex.DecodeString(cmd.Key); err != nil || (len(b) != 0 && len(b) != 32) {
		return refuse(reason.RefusedConfig, "why", "the hash of the node's key is not a hexadecimal SHA-256 hash")
	}
	if r := checkLinks(c.s, cmd.Name, cmd.Links); !r.OK() {
		return r
	}
	old := c.s.Node(cmd.Name)
	if old != nil && !old.Up.IsZero() {
		return refuse(reason.RefusedExists, "what", "node", "name", string(cmd.Name))
	}
	if old == nil && len(c.s.Nodes) >= MaxNodes {
		return refuse(reason.RefusedConfig, "why", "the cluster already has the maximum number of nodes")
	}
	if len(c.s.Nodes) > 0 {
		if r := c.consumeJoinToken(cmd); !r.OK() {
			return r
		}
	}
	n := Node{
		Name:        cmd.Name,
		Role:        cmd.Role,
		Links:       slices.Clone(cmd.Links),
		Admitted:    c.index,
		Key:         cmd.Key,
		MarkedBoots: c.s.previouslyMarkedBoots(cmd.Name),
	}
	nodes := slices.DeleteFunc(slices.Clone(c.s.Nodes), func(x Node) bool { return x.Name == cmd.Name })
	nodes = append(nodes, n)
	slices.SortFunc(nodes, func(a, b Node) int { return strings.Compare(string(a.Name), string(b.Name)) })
	c.s.Nodes = nodes
	return Result{}
}

func (cmd NodeAdmit) describe() string { return "admission of " + string(cmd.Name) }

func (cmd NodeAdmit) event(*State, uint64) Event {
	return nodeEvent(cmd.Name, "%s was admitted as a %s", cmd.Name, cmd.Role)
}

// previouslyMarkedBoots returns the boots that the recorded fences have targeted under a node name. They stay
// marked for fencing if the node is removed and admitted again (rule 10).
func (s *State) previouslyMarkedBoots(name ids.Node) []ids.Boot {
	var out []ids.Boot
	for i := range s.Fences {
		if t := s.Fences[i].Target; t.Node == name && !slices.Contains(out, t.Boot) {
			out = append(out, t.Boot)
		}
	}
	return out
}

// checkLinks validates the links of the named node and refuses addresses that another node has.
func checkLinks(s *State, name ids.Node, links []LinkAddr) Result {
	if len(links) == 0 || len(links) > MaxLinks {
		return refuse(reason.RefusedConfig, "why", "a node needs 1 to 8 links")
	}
	for i, l := range links {
		// Addresses are compared as text, so they must be in canonical form (RFC 5952 for IPv6).
		if a, err := netip.ParseAddr(l.Addr); err != nil || a.Zone() != "" || a.String() != l.Addr || l.Interface == "" ||
			len(l.Interface) > 15 {
			return refuse(reason.RefusedConfig, "why", "link "+clip(l.Interface+"="+l.Addr)+" is not INTERFACE=ADDRESS")
		}
		for _, o := range links[:i] {
			if o.Addr == l.Addr || o.Interface == l.Interface {
				return refuse(reason.RefusedConfig, "why", "link "+l.Interface+"="+l.Addr+" repeats an interface or an address")
			}
		}
		for _, n := range s.Nodes {
			for _, o := range n.Links {
				if n.Name != name && o.Addr == l.Addr {
					return refuse(reason.RefusedExists, "what", "address", "name", l.Addr+" (node "+string(n.Name)+")")
				}
			}
		}
	}
	return Result{}
}

// consumeJoinToken consumes a join token. A token can be used once, and it expires by the wall clock of the proposing
// leader. A machine that did not receive the response may retry with the same token and key until its daemon
// has announced itself.
func (c applyContext) consumeJoinToken(cmd NodeAdmit) Result {
	i := slices.IndexFunc(c.s.Tokens, func(t Token) bool { return t.Hash == cmd.TokenHash && t.Hash != "" })
	switch {
	case i < 0:
		return refuse(reason.RefusedToken, "why", "it was not created by this cluster")
	case c.s.isRetriedAdmission(c.s.Tokens[i], cmd):
	case c.s.Tokens[i].Used != 0:
		return refuse(reason.RefusedToken,
			"why", "it was already used by "+string(c.s.Tokens[i].UsedBy)+"; create a new one with picket token create")
	case c.s.Tokens[i].Ended != 0:
		return Result{Refused: RevokedTokenReason(c.s.Tokens[i].EndedBy)}
	case c.at >= c.s.Tokens[i].Expires:
		return refuse(reason.RefusedToken, "why", "it has expired; create a new one with picket token create")
	}
	c.s.Tokens = slices.Clone(c.s.Tokens)
	c.s.Tokens[i].Used, c.s.Tokens[i].UsedBy, c.s.Tokens[i].Key = c.index, cmd.Name, cmd.Key
	return Result{}
}

// isRetriedAdmission reports whether cmd repeats the admission that consumed token t.
func (s *State) isRetriedAdmission(t Token, cmd NodeAdmit) bool {
	n := s.Node(cmd.Name)
	return t.Used != 0 && t.UsedBy == cmd.Name && t.Key != "" && t.Key == cmd.Key && n != nil && n.Admitted == t.Used &&
		n.Up.IsZero()
}
