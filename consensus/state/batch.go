package state

import (
	"reflect"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// Draft applies entries for a caller that keeps only the newest state. It copies the list of groups once, and then
// modifies that copy for as long as the entries move groups. The zero value is ready to use.
type Draft struct {
	groups   []Group   // the copy
	group    ids.Group // the group of the current entry
	reserved Reserved  // the result of State.Reserved while only grants have followed it, or nil
	next     *State    // the memory in which each entry is applied
	// formerOwners is the list whose array the draft has allocated, and may therefore extend.
	formerOwners []FormerOwner
	// settled is true if no group has a failure record or waits for a resource or disk. A move causes neither, so its
	// entries need not look at the other groups.
	settled bool
}

// workingCopy returns a copy of s that is valid until the next call. d may be nil.
func (d *Draft) workingCopy(s State) *State {
	if d == nil {
		return new(s)
	}
	*d.next = s
	return d.next
}

func (d *Draft) isSettled() bool { return d != nil && d.settled }

func areGroupsSettled(s *State) bool {
	for i := range s.Groups {
		g := &s.Groups[i]
		if len(g.Failures) > 0 || g.differsFromConfig(s.Config.groupAt(i, g.Name)) ||
			slices.ContainsFunc(g.Disks, func(d Disk) bool { return d.Waits != "" }) {
			return false
		}
	}
	return true
}

// Apply is like the function Apply, but may modify the groups of a state that an earlier call has returned.
func (d *Draft) Apply(s State, index uint64, e Entry) (State, Result) {
	if s.Group(batchableGroup(e)) == nil {
		*d = Draft{}
		return Apply(s, index, e)
	}
	d.adopt(&s)
	d.group = batchableGroup(e)
	g := s.Group(d.group)
	before := *g
	next, r := applyEntry(s, index, e, d)
	switch _, isGrant := e.Cmd.(Grant); {
	case !r.OK():
		*g = before
	case isGrant:
		d.reserved.add(&next, g)
	default:
		d.reserved = nil
	}
	return next, r
}

// adopt gives s a list of groups that belongs to the draft, unless it has one.
func (d *Draft) adopt(s *State) {
	if !Untouched(s.Groups, d.groups) {
		s.Groups = slices.Clone(s.Groups)
		*d = Draft{groups: s.Groups, next: new(State), settled: areGroupsSettled(s)}
	}
}

// ApplyBatch applies the first entries of a nonempty list, whose log indexes begin at index and are consecutive. It
// returns the state after them and one result for each, exactly as repeated calls of Apply would. It copies the list of
// groups only once, however, and does not build the states in between.
//
// It applies more than one entry only as long as they have the same kind of command, each names a different group,
// and each changes nothing but that group and the record of its former owner. No entry can then hide the effect of another, so one call of Check and of
// CheckStep, with any of the commands, covers all of them.
//
// visit, if not nil, is called with the state after each applied entry, which it must neither modify nor keep.
func ApplyBatch(s State, index uint64, entries []Entry, visit func(*State)) (State, []Result) {
	if visit == nil {
		visit = func(*State) {}
	}
	var results []Result
	if n := countBatchable(&s, entries); n > 1 {
		s, results = applyInPlace(s, index, entries[:n], visit)
	}
	if len(results) > 0 {
		return s, results
	}
	s, r := Apply(s, index, entries[0])
	visit(&s)
	return s, []Result{r}
}

// applyInPlace applies entries to one copy of the groups. It stops before an entry that changes more than its group.
func applyInPlace(s State, index uint64, entries []Entry, visit func(*State)) (_ State, results []Result) {
	var d Draft
	d.adopt(&s)
	results = make([]Result, 0, len(entries))
	for i, e := range entries {
		g := s.Group(batchableGroup(e))
		before := *g
		next, r := d.Apply(s, index+uint64(i), e)
		if !Untouched(s.Groups, next.Groups) || !Untouched(s.Nodes, next.Nodes) || !Untouched(s.Fences, next.Fences) ||
			!Untouched(s.Replicas, next.Replicas) {
			*g = before
			break
		}
		s, results = next, append(results, r)
		visit(&s)
	}
	return s, results
}

// countBatchable returns how many of the first entries have the same kind of command and name different groups. A
// group that holds a replicated resource is left out, because CheckStep examines the command itself for it.
func countBatchable(s *State, entries []Entry) int {
	seen := make(map[ids.Group]bool, len(entries))
	replicated := func(r ResourceConfig) bool { return r.Copies != "" }
	for i, e := range entries {
		g := s.Group(batchableGroup(e))
		if g == nil || seen[g.Name] || reflect.TypeOf(e.Cmd) != reflect.TypeOf(entries[0].Cmd) ||
			slices.ContainsFunc(g.Held, replicated) || slices.ContainsFunc(g.Dropped, replicated) {
			return i
		}
		seen[g.Name] = true
	}
	return len(entries)
}

// batchableGroup returns the group of an entry that is a step in moving that group, and "" for any other entry.
func batchableGroup(e Entry) ids.Group {
	if e.ID != "" {
		return ""
	}
	return MovedGroup(e.Cmd)
}

// MovedGroup returns the group of a command that is a regular step of a switchover or failover, and "" for any other
// command. Such a command changes the owner and the phase of no other group.
func MovedGroup(cmd Command) ids.Group {
	switch cmd := cmd.(type) {
	case Revoke, Lapse, Grant, Started:
		return AffectedGroup(cmd)
	case Released:
		return cmd.Group
	case Lapsed:
		return cmd.Group
	}
	return ""
}

// reservedForGrant returns State.Reserved. A batch of grants builds it once, because they only add to it.
func (c applyContext) reservedForGrant() Reserved {
	if c.draft == nil {
		return c.s.Reserved()
	}
	if c.draft.reserved == nil {
		c.draft.reserved = c.s.Reserved()
	}
	return c.draft.reserved
}
