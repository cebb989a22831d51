package resources

// mergeSpecs puts a new list in place. Entries that are no longer wanted keep their place, as dropped, while they may run or
// an answer is outstanding.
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
		if indexOfRevision(list, e.spec) >= 0 || (!e.mayRun() && !e.adopt && e.op == nil) {
			continue
		}
		e.dropped = true
		if e.adopt {
			e.markMayRun()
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
	replaced := -1 // the first one that stands for another, or for which another stands
	for i, e := range list {
		if hasOtherRevision(list, e) {
			r.hasReplacements = true
			if replaced < 0 {
				replaced = i
			}
		}
		if replaced >= 0 && i > replaced && e.isStarted() && !e.dropped && !r.parallel {
			e.restart, e.pendingReport = true, nil
		}
	}
}

// hasOtherRevision reports whether a resource is in the list twice: as it was, and as it is to be.
func hasOtherRevision(list []*entry, e *entry) bool {
	for _, o := range list {
		if o != e && o.spec.ID == e.spec.ID {
			return true
		}
	}
	return false
}

// isOtherRevisionBusy reports whether an operation is under way on the same resource with other parameters.
func (r *Runner) isOtherRevisionBusy(e *entry) bool {
	for _, o := range r.entries {
		if r.hasReplacements && o != e && o.spec.ID == e.spec.ID && o.op != nil && !o.op.overdue {
			return true
		}
	}
	return false
}

// containsID reports whether a resource of that id is in the list.
func containsID(list []*entry, s Spec) bool {
	for _, e := range list {
		if e.spec.ID == s.ID {
			return true
		}
	}
	return false
}

// indexOfRevision is the place of a resource with those parameters, or -1.
func indexOfRevision(list []*entry, s Spec) int {
	for i, e := range list {
		if e.spec.ID == s.ID && e.spec.Rev == s.Rev {
			return i
		}
	}
	return -1
}
