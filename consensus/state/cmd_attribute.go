package state

import (
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// MaxAttributes is the largest number of attributes that the state holds.
const MaxAttributes = 1024

// Attribute is a named value that resource agents on different nodes share. The state machine stores it but
// bases no decision on it.
type Attribute struct {
	// Node is the node that the attribute describes, or "" for a cluster-wide attribute.
	Node ids.Node `json:"node,omitempty"`
	Name string   `json:"name"`
	// Boot is the boot of Node to which the attribute is limited, or "" for a permanent attribute. One name may
	// have both a permanent and a per-boot value.
	Boot  ids.Boot `json:"boot,omitempty"`
	Value string   `json:"value"`
}

func (a Attribute) compare(b Attribute) int {
	return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Boot, b.Boot))
}

// IsAttributeValid reports whether a is permanent, or belongs to the latest boot of its node and that boot is
// not marked for fencing.
func (s *State) IsAttributeValid(a Attribute) bool {
	n := s.Node(a.Node)
	return a.Boot == "" || n != nil && n.Up.Boot == a.Boot && !s.IsMarkedForFencing(a.Node, a.Boot)
}

// AttributeSet sets or deletes an attribute on behalf of a resource agent.
type AttributeSet struct {
	By        ids.Incarnation `json:"by"`
	Attribute Attribute       `json:"attribute"`
	Delete    bool            `json:"delete,omitempty"`
}

func (cmd AttributeSet) apply(c applyContext) Result {
	a := cmd.Attribute
	switch n := c.s.Node(cmd.By.Node); {
	case n == nil || n.Up != cmd.By: // A node that has left is accepted, because it is still stopping its replicas.
		return refuse(reason.RefusedStale, "node", clip(string(cmd.By.Node)))
	case c.s.IsMarkedForFencing(cmd.By.Node, cmd.By.Boot):
		return refuse(reason.RefusedFenced, "node", string(cmd.By.Node))
	case a.Node != "" && c.s.Node(a.Node) == nil:
		return refuse(reason.RefusedUnknown, "what", "node", "name", clip(string(a.Node)))
	case !c.s.IsAttributeValid(a):
		return refuse(reason.RefusedStale, "node", string(a.Node))
	case a.Name == "" || len(a.Name) > MaxReason || len(a.Value) > 2*MaxReason || !utf8.ValidString(a.Name) || !utf8.ValidString(a.Value):
		return refuse(reason.RefusedConfig, "why", "an attribute must have a name of 1 to 512 bytes and a value of at most 1024 bytes, both in UTF-8")
	}
	list := cloneWithout(c.s.Attributes, func(o Attribute) bool { return o.compare(a) == 0 || !c.s.IsAttributeValid(o) })
	if !cmd.Delete {
		if len(list) >= MaxAttributes {
			return refuse(reason.RefusedConfig, "why", "agents have already set the maximum of "+itoa(MaxAttributes)+" attributes")
		}
		list = append(list, a)
		slices.SortFunc(list, Attribute.compare)
	}
	c.s.Attributes = list
	return Result{}
}

func (cmd AttributeSet) describe() string { return "attribute " + clip(cmd.Attribute.Name) }

func (cmd AttributeSet) event(*State, uint64) Event { return Event{} }

// Author returns the only node that may submit the command.
func (cmd AttributeSet) Author() ids.Node { return cmd.By.Node }
