package resources

// merge puts a new list in place. Entries that are no longer wanted keep their place, as dropped, while they may run or
// an answer is outstanding.
func (r *Runner) merge(specs []Spec) {
	old := r.entries
	var list []*entry
	for _, s := range specs {
		if named(list, s) {
			continue
		}
		e := &entry{spec: s, state: StateStopped}
		if i := find(old, s); i >= 0 {
			e = old[i]
			e.respec(s, r.now)
			e.dropped = false
		}
		list = append(list, e)
	}
	wanted := len(list)
	for i, e := range old {
		if find(list, e.spec) >= 0 || (!e.mayRun() && !e.adopt && e.op == nil) {
			continue
		}
		e.dropped = true
		if e.adopt {
			e.markMayRun()
		}
		at := 0
		for j := i - 1; j >= 0 && at == 0; j-- {
			at = find(list, old[j].spec) + 1
		}
		list = append(list[:at], append([]*entry{e}, list[at:]...)...)
	}
	r.entries, r.twins = list, false
	if wanted == len(list) {
		return
	}
	replaced := -1 // the first one that stands for another, or for which another stands
	for i, e := range list {
		if twin(list, e) {
			r.twins = true
			if replaced < 0 {
				replaced = i
			}
		}
		if replaced >= 0 && i > replaced && e.isStarted() && !e.dropped && !r.parallel {
			e.redo, e.report = true, nil
		}
	}
}

// twin reports whether a resource is in the list twice: as it was, and as it is to be.
func twin(list []*entry, e *entry) bool {
	for _, o := range list {
		if o != e && o.spec.ID == e.spec.ID {
			return true
		}
	}
	return false
}

// twinAtWork reports whether an operation is under way on the same resource with other parameters.
func (r *Runner) twinAtWork(e *entry) bool {
	for _, o := range r.entries {
		if r.twins && o != e && o.spec.ID == e.spec.ID && o.op != nil && !o.op.overdue {
			return true
		}
	}
	return false
}

// named reports whether a resource of that id is in the list.
func named(list []*entry, s Spec) bool {
	for _, e := range list {
		if e.spec.ID == s.ID {
			return true
		}
	}
	return false
}

// find is the place of a resource with those parameters, or -1.
func find(list []*entry, s Spec) int {
	for i, e := range list {
		if e.spec.ID == s.ID && e.spec.Rev == s.Rev {
			return i
		}
	}
	return -1
}
