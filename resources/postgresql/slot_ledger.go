package postgresql

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// RequestAcknowledgeSlot ends the warning about a lost or stale slot. Its argument is the name of the slot, or "*" for all
// slots. It returns the names whose warnings it has ended.
const RequestAcknowledgeSlot = "acknowledge-slot"

const (
	// maxLedgerSlots leaves room for the attributes of other resources.
	maxLedgerSlots = state.MaxAttributes / 4
	// The prefixes of the keys of a slotLedger, which are followed by the name of a slot.
	slotKey, noticeKey = "slot/", "slot-notice/"
)

// slotLedger lists the primary's slots, and the notices about slots that an operator has not acknowledged yet. It is stored
// in cluster attributes, so that a new primary knows which slots it should have.
type slotLedger map[string]ledgerEntry

type ledgerEntry struct {
	// System is the database system identifier.
	System string `json:"system"`
	// Node is the node that had the slot, as the primary of Epoch.
	Node  ids.Node  `json:"node"`
	Epoch ids.Epoch `json:"epoch,omitempty"`
	// Failover is set if the standbys should have a copy.
	Failover bool `json:"failover,omitempty"`
	// Notice is DatabaseSlotLost or DatabaseSlotStale under a noticeKey.
	Notice reason.Code `json:"notice,omitempty"`
}

// ledgerChange sets an entry, or deletes it if entry is the zero value.
type ledgerChange struct {
	key   string
	entry ledgerEntry
}

func (p instanceConfig) readLedger(v resources.View) slotLedger {
	l := slotLedger{}
	for _, a := range v.Attributes {
		key, own := strings.CutPrefix(a.Name, string(p.id)+"/")
		if own && a.Node == "" && (strings.HasPrefix(key, slotKey) || strings.HasPrefix(key, noticeKey)) {
			l[key], _ = decodeJSON[ledgerEntry]([]byte(a.Value)) // The primary deletes an entry that lacks its System.
		}
	}
	return l
}

func (p instanceConfig) writeLedger(ctx context.Context, cluster resources.Cluster, c ledgerChange) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	var value *string
	if c.entry != (ledgerEntry{}) {
		b, _ := json.Marshal(c.entry) // Strings and numbers always encode.
		value = new(string(b))
	}
	return cluster.SetAttribute(ctx, "", string(p.id)+"/"+c.key, true, value)
}

// names returns the sorted names of the slots that have an entry with the given prefix.
func (l slotLedger) names(prefix string) (names []string) {
	for _, key := range slices.Sorted(maps.Keys(l)) {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			names = append(names, name)
		}
	}
	return names
}

func (l slotLedger) failoverSlots() []string {
	return slices.DeleteFunc(l.names(slotKey), func(name string) bool { return !l[slotKey+name].Failover })
}

func (l slotLedger) findings() findings {
	found := findings{}
	for _, name := range l.names(noticeKey) {
		e := l[noticeKey+name]
		found[e.Notice] = append(found[e.Notice], e.describe(name))
	}
	return found
}

func (e ledgerEntry) describe(name string) string { return fmt.Sprintf("%s (from %s)", name, e.Node) }

// changes returns what the primary that self describes must write, in order. A notice precedes the change that removes its
// evidence, so the next primary reaches the same conclusion if this one fails in between. abandoned lists the slots that
// nobody was using while the server was a standby.
func (l slotLedger) changes(self ledgerEntry, slots userSlots, abandoned []string) (list []ledgerChange) {
	l = maps.Clone(l)
	set := func(key string, e ledgerEntry) {
		if old, known := l[key]; e == (ledgerEntry{}) && known {
			delete(l, key)
		} else if e != old {
			l[key] = e
		} else {
			return
		}
		list = append(list, ledgerChange{key, e})
	}
	for _, key := range slices.Sorted(maps.Keys(l)) {
		if l[key].System != self.System {
			set(key, ledgerEntry{})
		}
	}
	stale := slots.names(func(s userSlot) bool { return slices.Contains(abandoned, s.name) })
	for _, name := range stale {
		set(noticeKey+name, ledgerEntry{System: self.System, Node: self.Node, Notice: reason.DatabaseSlotStale})
	}
	for _, name := range l.names(slotKey) {
		e := l[slotKey+name]
		s, present := slots.find(name)
		present = present && s.isLasting()
		// A logical slot that merely has the same name may have been created again by its consumer, which then skips changes.
		survived := present && (e.Node == self.Node || s.synced || !s.logical)
		if e.Epoch != self.Epoch && !survived && !slices.Contains(stale, name) {
			set(noticeKey+name, ledgerEntry{System: self.System, Node: e.Node, Notice: reason.DatabaseSlotLost})
		}
		if !present {
			set(slotKey+name, ledgerEntry{})
		}
	}
	room := maxLedgerSlots - len(l.names(slotKey))
	for _, s := range slots {
		if _, known := l[slotKey+s.name]; s.isLasting() && (known || room > 0) {
			if !known {
				room--
			}
			self.Failover = s.failover && !s.invalid
			set(slotKey+s.name, self)
		}
	}
	return list
}

// updateLedger writes the primary's slots to the ledger in the background, and emits an event for each new notice.
func (k *slotKeeper) updateLedger(epoch ids.Epoch) {
	if w := k.ledgerWrite; w != nil && (!w.isDone() || w.err != nil && time.Since(k.writtenAt) < inspectionInterval) {
		return
	}
	v, p := k.cluster.View(), k.instanceConfig // The view must include the previous write.
	if v.Epoch != epoch {
		return
	}
	changes := p.readLedger(v).changes(ledgerEntry{System: k.rec.System, Node: v.Self, Epoch: epoch}, k.userSlots, k.rec.AbandonedSlots)
	if len(changes) == 0 {
		_ = k.updateRecord(func(r *replicaRecord) { r.AbandonedSlots = nil }) // The next Tend tries again.
		return
	}
	k.writtenAt = time.Now()
	k.ledgerWrite = startTask(k.cluster, func(ctx context.Context) (none struct{}, err error) {
		for _, c := range changes {
			if k.cluster.View().Epoch != epoch {
				break
			}
			if err = p.writeLedger(ctx, k.cluster, c); err != nil {
				p.node.Log.Warn("failed to record a replication slot", "code", reason.ReplicaActionFailed, "resource", p.id, "err", err)
				break
			}
			if c.entry.Notice != "" {
				k.cluster.Tell(p.newReason(v, c.entry.Notice, "slots", c.entry.describe(strings.TrimPrefix(c.key, noticeKey))))
			}
		}
		return none, err
	})
}

func (d *Database) acknowledgeSlot(ctx context.Context, r request) (any, error) {
	names := slices.DeleteFunc(r.disk.readLedger(r.view).names(noticeKey), func(name string) bool { return r.args[0] != "*" && r.args[0] != name })
	for _, name := range names {
		if err := r.disk.writeLedger(ctx, d.cluster, ledgerChange{key: noticeKey + name}); err != nil {
			return nil, err
		}
		d.cluster.Tell(r.disk.newReason(r.view, reason.DatabaseSlotAcknowledged, "slot", name))
	}
	d.cluster.Wake()
	return names, nil
}
