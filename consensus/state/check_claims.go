package state

import (
	"fmt"
	"strings"
)

// use is something that the owner of a group may be using, for checkStepClaims.
type use struct {
	group int // the place in State.Groups
	by    *ResourceConfig
	claim Claim
}

// checkStepClaims re-checks that no step lets the owner of a group use what another group's owner may still be using
// (rule 4). What two groups had before that counted is left to them.
func checkStepClaims(old, new State, cmd Command) []Violation {
	var v []Violation
	if !old.Knows(7) {
		return nil
	}
	var changed []int
	of := map[string]bool{} // what the groups that have changed use
	for i := range new.Groups {
		n, o := &new.Groups[i], old.groupAt(i, new.Groups[i].Name)
		if len(n.Held) == 0 || o != nil && o.Epoch == n.Epoch && SameResources(o.Held, n.Held) {
			continue
		}
		changed = append(changed, i)
		for j := range n.Held {
			for _, c := range n.Held[j].Claims() {
				of[c.What] = true
			}
		}
	}
	if len(changed) == 0 {
		return nil
	}
	all := uses(&new, of)
	for _, i := range changed {
		n, o := &new.Groups[i], old.groupAt(i, new.Groups[i].Name)
		for j := range n.Held {
			r := &n.Held[j]
			for _, c := range r.Claims() {
				if strings.HasPrefix(c.What, onDirectory) {
					continue
				}
				for _, u := range all[c.What] {
					if u.group == i || !c.Against(u.claim) || o != nil && holds(o.Held, *r) {
						continue
					}
					v = append(v, Violation{"rule 4", fmt.Sprintf("%T gives %s to group %s, and %s of group %s uses %s",
						cmd, r.ID, n.Name, u.by.ID, new.Groups[u.group].Name, c.What)})
				}
			}
		}
	}
	return v
}

// inUse is how many resources the owners of all groups have: maps that are made for them after every entry need not
// grow.
func (s *State) inUse() int {
	n := 0
	for i := range s.Groups {
		n += len(s.Groups[i].Held) + len(s.Groups[i].Dropped)
	}
	return n
}

// uses lists what of some things the owners of all groups may be using, by any configuration of their epochs.
func uses(s *State, of map[string]bool) map[string][]use {
	out := make(map[string][]use, len(of))
	for i := range s.Groups {
		g := &s.Groups[i]
		for _, list := range [][]ResourceConfig{g.Held, g.Dropped} {
			for j := range list {
				for _, c := range list[j].Claims() {
					if of[c.What] {
						out[c.What] = append(out[c.What], use{i, &list[j], c})
					}
				}
			}
		}
	}
	return out
}
