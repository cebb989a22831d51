package state

import (
	"fmt"
	"strings"
)

// claimUse records that the owner of a group may be using a claim through one of its resources.
type claimUse struct {
	group    int // index into State.Groups
	resource *ResourceConfig
	claim    Claim
}

// checkStepClaims checks that a transition does not let the owner of a group use something that the owner of
// another group may still be using (rule 4). It tolerates conflicts that existed before the transition, because
// they may predate format 7.
func checkStepClaims(old, new State, cmd Command) []Violation {
	var v []Violation
	if !old.Has(ruleObjectClaims) {
		return nil
	}
	var changed []int
	wanted := map[string]bool{} // claims of the changed groups
	for i := range new.Groups {
		n, o := &new.Groups[i], old.groupAt(i, new.Groups[i].Name)
		if len(n.Held) == 0 || o != nil && o.Epoch == n.Epoch && SameResources(o.Held, n.Held) {
			continue
		}
		changed = append(changed, i)
		for j := range n.Held {
			for _, c := range n.Held[j].Claims() {
				wanted[c.What] = true
			}
		}
	}
	if len(changed) == 0 {
		return nil
	}
	all := usesOfClaims(&new, wanted)
	for _, i := range changed {
		n, o := &new.Groups[i], old.groupAt(i, new.Groups[i].Name)
		for j := range n.Held {
			r := &n.Held[j]
			for _, c := range r.Claims() {
				if strings.HasPrefix(c.What, directoryPrefix) {
					continue
				}
				for _, u := range all[c.What] {
					if u.group == i || !c.ConflictsWith(u.claim) || o != nil && containsResource(o.Held, *r) {
						continue
					}
					v = append(v, Violation{"rule 4", fmt.Sprintf("%T gives %s to group %s, and %s of group %s uses %s",
						cmd, r.ID, n.Name, u.resource.ID, new.Groups[u.group].Name, c.What)})
				}
			}
		}
	}
	return v
}

// countHeldResources returns the number of resources that all owners may be running. It is used to presize maps
// that are built after every entry.
func (s *State) countHeldResources() int {
	n := 0
	for i := range s.Groups {
		n += len(s.Groups[i].Held) + len(s.Groups[i].Dropped)
	}
	return n
}

// usesOfClaims returns the uses of the wanted claims by the owners of all groups, under any configuration of their
// current epochs. The result is keyed by Claim.What.
func usesOfClaims(s *State, wanted map[string]bool) map[string][]claimUse {
	out := make(map[string][]claimUse, len(wanted))
	var buf claimBuffer
	for i := range s.Groups {
		g := &s.Groups[i]
		for _, list := range [][]ResourceConfig{g.Held, g.Dropped} {
			for j := range list {
				for _, c := range list[j].claimsIn(buf[:]) {
					if wanted[c.What] {
						out[c.What] = append(out[c.What], claimUse{i, &list[j], c})
					}
				}
			}
		}
	}
	return out
}
