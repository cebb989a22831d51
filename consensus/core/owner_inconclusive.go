package core

import (
	"maps"
	"slices"
)

// noteInconclusiveChecks arranges for a change in the group's inconclusive health checks to be recorded, so that the next process
// continues their count.
func (o *owner) noteInconclusiveChecks(l *localGroup) {
	if counts := l.runner.InconclusiveChecks(); !maps.Equal(counts, l.inconclusive) {
		l.inconclusive, o.inconclusiveChanged = counts, true
	}
}

// recordInconclusiveChecks repeats the newest Record with the current counts, in a step that needs no other Record. Everything else
// stays as it was, so that the process can continue if this write fails.
func (o *owner) recordInconclusiveChecks() {
	if !o.inconclusiveChanged || len(o.lastRecord) == 0 {
		return
	}
	entries := slices.Clone(o.lastRecord)
	for i, e := range entries {
		if l := o.byName[e.Group]; l != nil && l.epoch == e.Epoch {
			entries[i].Inconclusive = l.inconclusive
		}
	}
	o.emit(Record{Entries: entries, IsOptional: true})
}
