package resources

import "github.com/picket-ha/picket/consensus/ids"

// mergeSpecs replaces the list of resources. An entry that is no longer wanted keeps its position, marked as
// dropped, as long as it may be running or an operation on it is pending.
func (r *Runner) mergeSpecs(specs []Spec) {
	old := r.entries
	var list []*entry
	for _, s := range specs {
		if containsID(list, s) {
			continue
		}
		e := &entry{spec: s, state: StateStopped}
		if i := indexOfRevision(old, s); i >= 0 {
			e = old[i]
			e.updateSpec(s, r.now)
			e.dropped = false
		}
		list = append(list, e)
	}
	wanted := len(list)
	for i, e := range old {
		if indexOfRevision(list, e.spec) >= 0 || (!e.mayBeRunning() && !e.adopt && e.op == nil) {
			continue
		}
		e.dropped = true
		if e.adopt {
			e.markMayBeRunning()
		}
		at := 0
		for j := i - 1; j >= 0 && at == 0; j-- {
			at = indexOfRevision(list, old[j].spec) + 1
		}
		list = append(list[:at], append([]*entry{e}, list[at:]...)...)
	}
	r.entries, r.hasReplacements = list, false
	if wanted == len(list) {
		return
	}
	replaced := -1 // index of the first entry that has another revision and is not a check
	for i, e := range list {
		if hasOtherRevision(list, e) {
			r.hasReplacements = true
			if replaced < 0 && !e.isCheck() {
				replaced = i
			}
		}
		if replaced >= 0 && i > replaced && e.isStarted() && !e.dropped && !r.parallel {
			e.restart, e.pendingReport = true, nil
		}
	}
}

// hasOtherRevision reports whether list contains another revision of the resource of e, as it does while a
// changed resource is being replaced.
func hasOtherRevision(list []*entry, e *entry) bool {
	for _, o := range list {
		if o != e && o.spec.ID == e.spec.ID {
			return true
		}
	}
	return false
}

// isOtherRevisionBusy reports whether an operation is in progress on another revision of the resource of e.
func (r *Runner) isOtherRevisionBusy(e *entry) bool {
	for _, o := range r.entries {
		if r.hasReplacements && o != e && o.spec.ID == e.spec.ID && o.op != nil && !o.op.overdue {
			return true
		}
	}
	return false
}

// containsID reports whether list has an entry with the ID of s.
func containsID(list []*entry, s Spec) bool {
	for _, e := range list {
		if e.spec.ID == s.ID {
			return true
		}
	}
	return false
}

// indexOfRevision returns the index of the entry with the ID and Rev of s, or -1.
func indexOfRevision(list []*entry, s Spec) int {
	for i, e := range list {
		if e.spec.ID == s.ID && e.spec.Rev == s.Rev {
			return i
		}
	}
	return -1
}

// AdoptAgain gives healthy resources of a running group new revisions without stopping them. Update must follow, with specs that have
// those revisions, and then requests starts that take the resources over. It replaces any other resource as usual.
//
// AdoptAgain returns false, and changes nothing, while a health check of one of the resources is in progress.
func (r *Runner) AdoptAgain(revisions map[ids.Resource]uint64) bool {
	var list []*entry
	for _, e := range r.entries {
		if _, ok := revisions[e.spec.ID]; !ok || e.run != runStarted || e.state != StateRunning || e.dropped {
			continue
		}
		if e.op != nil {
			return false
		}
		list = append(list, e)
	}
	for _, e := range list {
		e.spec.Rev, e.run, e.adopt = revisions[e.spec.ID], runStopped, true
	}
	return true
}
