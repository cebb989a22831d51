package state

import (
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// MaxAttributes is how many attributes the log keeps.
const MaxAttributes = 1024

// Attribute is a value by which the agents of several nodes speak to each other. It decides nothing here.
type Attribute struct {
	// Node is whom it is about; "" for the cluster.
	Node ids.Node `json:"node,omitempty"`
	Name string   `json:"name"`
	// Boot is the boot of that node with which it ends; "" for none. A name may have a value of each sort.
	Boot  ids.Boot `json:"boot,omitempty"`
	Value string   `json:"value"`
}

func (a Attribute) compare(b Attribute) int {
	return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Boot, b.Boot))
}

// IsAttributeValid reports whether an attribute is still valid: its boot is its node's newest, and not condemned.
func (s *State) IsAttributeValid(a Attribute) bool {
	n := s.Node(a.Node)
	return a.Boot == "" || n != nil && n.Up.Boot == a.Boot && !s.IsMarkedForFencing(a.Node, a.Boot)
}

// AttributeSet sets or deletes an attribute for an agent on a node.
type AttributeSet struct {
	By        ids.Incarnation `json:"by"`
	Attribute Attribute       `json:"attribute"`
	Delete    bool            `json:"delete,omitempty"`
}

func (cmd AttributeSet) apply(c applyContext) Result {
	a := cmd.Attribute
	switch n := c.s.Node(cmd.By.Node); {
	case n == nil || n.Up != cmd.By: // one that has left still stops its copies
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

// Author is the only node that may say it.
func (cmd AttributeSet) Author() ids.Node { return cmd.By.Node }
