package drbd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// peerOutdated is the exit code of the handler fence-peer that lets writes go on.
const peerOutdated = 4

// exclude takes the nodes that do not get the writes out of the set. With anyway it also speaks of those that the view has
// outside: the view may be old, and only an entry shows that this node still is the owner.
func (r *replica) exclude(ctx context.Context, s sight, anyway bool) error {
	if !s.whole() && !s.served() {
		return errors.New("this node does not have up-to-date data") // and must not be the last one in the set
	}
	for _, p := range s.others() {
		if l := s.linkTo(p.Name); !l.current() && (p.Complete || anyway) {
			if err := r.cluster.Exclude(ctx, p.Name, l.why(), l.behind); err != nil {
				return err
			}
		}
	}
	return nil
}

// keep makes the set what the primary sees, and lets writes go on that a handler has left waiting.
func (r *replica) keep(ctx context.Context, s sight) error {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	if s.returnsToSet() {
		return r.cluster.Include(ctx, s.view.Self, s.view) // The next call sees the new set.
	}
	if !s.frozen {
		r.frozenSince = time.Time{}
	} else if r.frozenSince.IsZero() {
		r.frozenSince = time.Now()
	}
	// The handler usually ends the suspension, and no healthy peer should leave the set for that.
	due := s.frozen && (len(s.peersToSetAside()) == 0 || time.Since(r.frozenSince) >= logTimeout)
	// Any entry on the set also uses up an operator's word, which allows one forced promotion.
	if err := r.exclude(ctx, s, due || s.accepted()); err != nil {
		return err
	}
	if due && !s.held && !slices.ContainsFunc(s.links, func(l link) bool { return !l.idle() && !l.current() }) {
		return r.resume(ctx, s)
	}
	for _, p := range s.others() {
		if p.Complete || !s.linkTo(p.Name).current() {
			delete(r.setAside, p.Name)
		} else if r.setAside[p.Name] || r.unsafe == nil && r.adjusted == s.conf.text {
			_ = r.cluster.Include(ctx, p.Name, s.view) // it is refused after any other entry, and asked for again
		}
	}
	return nil
}

// returnsToSet reports whether this primary left the in-sync set when it lost its disk, and has an up-to-date disk again. DRBD
// attaches a disk to a primary only if it has the current data or is resynchronized first.
func (s sight) returnsToSet() bool {
	return s.primary && s.whole() && !s.view.Node(s.view.Self).Complete && s.view.Format >= 9
}

// resume lets suspended writes go on. "drbdadm resume-io" ends the suspension for all connections, including one that was
// lost after s was taken, so the connected peers leave the set first. The next call of keep adds them again.
func (r *replica) resume(ctx context.Context, s sight) error {
	r.frozenSince = time.Now()
	for _, p := range s.peersToSetAside() {
		r.setAside[p.Name] = r.setAside[p.Name] || p.Complete
		if err := r.cluster.Exclude(ctx, p.Name, "DRBD is resuming suspended writes", 0); err != nil {
			return err
		}
	}
	return r.adm(ctx, "resume-io")
}

// peersToSetAside returns the connected peers, which leave the set before writes resume. It returns none if this node may lack
// data, because such a node must not become the only one in the set.
func (s sight) peersToSetAside() []resources.Peer {
	if !s.whole() || !s.view.Node(s.view.Self).Complete {
		return nil
	}
	return slices.DeleteFunc(s.others(), func(p resources.Peer) bool { return !s.linkTo(p.Name).current() })
}

// Answer answers DRBD's handlers, by their names. All but fence-peer only have the copy tended.
func (r *replica) Answer(ctx context.Context, from ids.Node, args []string) (string, int, error) {
	defer r.cluster.Wake()
	if from != "" || !slices.Equal(args, []string{"fence-peer"}) {
		return "", 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	s := sight{view: r.cluster.View(), conf: *r.conf.Load()}
	if r.shadow || s.view.Owner != s.view.Self {
		return "", 0, fmt.Errorf("%s is not the active node of group %s", s.view.Self, s.view.Group)
	}
	// Whichever peer DRBD asks about, it is among those that are not connected.
	var err error
	if s.status, err = r.look(ctx); err != nil {
		return "", 0, err
	}
	if err := r.exclude(ctx, s, true); err != nil {
		return "", 0, err
	}
	return "", peerOutdated, nil
}
