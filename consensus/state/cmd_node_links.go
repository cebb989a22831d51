package state

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeLinks replaces the addresses of a node after its node configuration has changed. The list is replaced
// completely or not at all.
type NodeLinks struct {
	Inc   ids.Incarnation `json:"inc"`
	Links []LinkAddr      `json:"links"`
}

func (cmd NodeLinks) apply(c applyContext) Result {
	n := c.s.Node(cmd.Inc.Node)
	isNewest := c.has(ruleLinksOfAbsentNodes) && n != nil &&
		// Accept the latest incarnation even if it has left or was fenced, because its successor must be
		// reachable before it can announce itself.
		n.Up == cmd.Inc
	if r := c.requireCurrent(cmd.Inc); !r.OK() && !isNewest {
		return r
	}
	if r := checkNewLinks(c.s, cmd.Inc.Node, cmd.Links); !r.OK() {
		return r
	}
	c.mutableNode(cmd.Inc.Node).Links = slices.Clone(cmd.Links)
	return Result{}
}

// checkNewLinks is checkLinks for a node that is already admitted. It also refuses a virtual IP, which would be up on a
// node that does not own it.
func checkNewLinks(s *State, name ids.Node, links []LinkAddr) Result {
	if r := checkLinks(s, name, links); !r.OK() {
		return r
	}
	for i := range s.Config.Groups {
		for _, x := range s.Config.Groups[i].Resources {
			if x.IP != nil &&
				slices.ContainsFunc(links, func(l LinkAddr) bool { return l.Addr == x.IP.Prefix.Addr().String() }) {
				return refuse(reason.RefusedExists, "what", "address",
					"name", x.IP.Prefix.Addr().String()+" (group "+string(s.Config.Groups[i].Name)+")")
			}
		}
	}
	return Result{}
}

func (cmd NodeLinks) describe() string { return "addresses of " + string(cmd.Inc.Node) }

func (cmd NodeLinks) event(*State, uint64) Event {
	return nodeEvent(cmd.Inc.Node, "%s", describeLinks(cmd.Inc.Node, cmd.Links))
}

func describeLinks(name ids.Node, links []LinkAddr) string {
	var list []string
	for _, l := range links {
		list = append(list, l.Interface+"="+l.Addr)
	}
	return string(name) + " now uses the addresses " + strings.Join(list, ", ")
}

var _ selfReport = NodeLinks{}

func (cmd NodeLinks) reporter(*State) ids.Node { return cmd.Inc.Node }

func (cmd NodeLinks) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

func (cmd NodeLinks) isReflected(s *State, inc ids.Incarnation) bool {
	n := s.Node(inc.Node)
	return n == nil || slices.Equal(n.Links, cmd.Links)
}
