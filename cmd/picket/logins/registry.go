// Package logins keeps the list of logins to the page: who made each, and which have ended before their time. Nodes
// pass it to each other directly and not through the log, since the page is needed most without a majority.
package logins

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/web"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// File is the name of the list in the state directory.
const File = "logins.json"

const (
	// maxPerCreator bounds the logins that are remembered of one user on one node.
	maxPerCreator = 1024
	// maxUnwatchedTTL is the longest life of a login whose maker's loss of rights no node could see.
	maxUnwatchedTTL = time.Hour
)

// Options is what New needs.
type Options struct {
	Self ids.Node
	Log  *slog.Logger
	Now  func() time.Time
	Keys web.Keys
	// Operators is the unix group whose members may make logins.
	Operators string
	// Others lists the other nodes, also while the log is not read yet. Call asks one of them.
	Others func() []ids.Node
	Call   cluster.CallFunc
	// Dir is the state directory. Keep writes File there, and reports whether it did.
	Dir  string
	Keep func(v any) bool
	// Tell writes an event.
	Tell func(reason.Reason)
}

// Registry is this node's list of logins.
type Registry struct {
	Options
	wake   chan struct{}
	ready  chan struct{} // closed when the others have been asked once
	saveMu sync.Mutex    // an older list must not be written over a newer one

	mu            sync.Mutex
	records       map[string]record
	version       int              // rises with each change
	ackedVersions map[ids.Node]int // the version that each node has confirmed
}

// New reads the list that was kept, and registers the answer to other nodes.
func New(o Options, calls cluster.CallMux) *Registry {
	r := &Registry{
		Options:       o,
		wake:          make(chan struct{}, 1),
		ready:         make(chan struct{}),
		records:       map[string]record{},
		version:       1,
		ackedVersions: map[ids.Node]int{},
	}
	r.load()
	calls.Handle(exchangeMethod, r.handleExchange)
	return r
}

// Make makes a login for an operator of this node, and tells the nodes that can be reached.
func (r *Registry) Make(ctx context.Context, by string, ttl time.Duration) (control.Answer, error) {
	a := control.Answer{Text: "anyone who has the token can view the web UI"}
	var watchers []ids.Node
	if user, watched := parseUser(by); watched {
		if isMember, err := control.InGroup(ctx, user, r.Operators); isMember || err != nil {
			watchers = []ids.Node{r.Self}
		} else if ttl > maxUnwatchedTTL { // a shell that has outlived the membership, or a unit with SupplementaryGroups=
			ttl = maxUnwatchedTTL
			a.Warnings = []string{fmt.Sprintf("the login is limited to %v, because this process has the Unix group %s but its user %s is not a member of it", ttl, r.Operators, user)}
		}
	}
	token, grant := r.Keys.Grant(r.Now().Add(ttl))
	if token == "" {
		return control.Answer{}, control.Unavailable("", "this node has no key for signing the login", "try again in a moment")
	}
	created := newRecord(grant)
	created.By, created.Node, created.Watchers = by, r.Self, watchers
	if r.countByCreator(created) >= maxPerCreator {
		return control.Answer{}, control.Refused("", fmt.Sprintf("%s already has %d unexpired logins", created.creator(), maxPerCreator),
			"use one of them, or end all logins by running this as root: picket key rotate")
	}
	r.mergeRecords(created)
	r.exchange(ctx)
	cluster.Wake(r.wake) // Follow writes it down: a disk that hangs must not keep people from looking
	a.Token, a.TokenID, a.Expires = token, created.ID, created.expiry()
	return a, nil
}

// List lists the logins that work, as far as this node and those that it reaches know.
func (r *Registry) List(ctx context.Context) control.Answer {
	r.exchange(ctx)
	r.pruneObsolete()
	var a control.Answer
	list, _ := r.snapshot()
	for _, x := range list {
		if x.Ended == "" {
			a.Tokens = append(a.Tokens, control.Token{ID: x.ID, By: x.creator(), Expires: x.expiry()})
		}
	}
	a.Text = fmt.Sprintf("web UI logins: %d", len(a.Tokens))
	return a
}

// Revoke ends a login: root any, an operator those that were made under the same name.
func (r *Registry) Revoke(ctx context.Context, by, id string) (control.Answer, error) {
	list, _ := r.snapshot()
	at := slices.IndexFunc(list, func(x record) bool { return x.ID == id })
	if at < 0 {
		return control.Answer{}, control.Refused("", "this node has no record of login "+id, "to list the logins, run 'picket web list'; to end all of them, run 'picket key rotate'")
	}
	x := list[at]
	creator, _ := parseUser(x.By)
	if user, notRoot := parseUser(by); notRoot && user != creator {
		return control.Answer{}, control.Refused("", fmt.Sprintf("login %s was created by %s, and only root can revoke another user's login", id, x.creator()),
			"run the command as root, for example with sudo")
	}
	x.Ended = cmp.Or(x.Ended, "revoked by "+by+" on "+string(r.Self))
	r.mergeRecords(x)
	a := control.Answer{Text: fmt.Sprintf("login %s of %s is no longer valid", id, x.creator()), Warnings: r.exchange(ctx)}
	if !r.save() {
		a.Warnings = append(a.Warnings, "this node could not save the revocation, so after a restart it must learn of it from another node; check this node's log")
	}
	return a, nil
}

// Admit reports whether a login whose signature is good still opens the page, and who made it. One that is not on the
// list is put there: its maker runs an older version, or has not been heard since.
func (r *Registry) Admit(g web.Grant) (by string, ok bool) {
	r.mu.Lock()
	x, known := r.records[g.ID]
	if !known {
		x = newRecord(g)
	}
	if x.By == "" {
		// The page of version 0.1.0 gives each browser a new ID, and keeps nothing of the token but its end.
		for _, other := range r.records {
			if other.Until == x.Until {
				x.Ended = cmp.Or(x.Ended, other.Ended)
			}
		}
	}
	r.mu.Unlock()
	if x.By == "" && (known || r.countByCreator(x) < maxPerCreator) {
		r.mergeRecords(x)
	}
	return x.creator(), x.Ended == ""
}

// mergeRecords adds what is new, with an event for each login that was made or has ended.
func (r *Registry) mergeRecords(list ...record) {
	now, key := r.Now(), r.oldestKeyID()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range list {
		old, known := r.records[x.ID]
		x = merge(x, old)
		if x.obsoleteReason(now, key) != "" || known && reflect.DeepEqual(x, old) {
			continue
		}
		r.records[x.ID] = x
		r.version++
		if x.By != "" && old.By == "" {
			r.Tell(x.createdEvent())
		}
		if x.Ended != "" && old.Ended == "" {
			r.Tell(x.endedEvent(x.Ended))
		}
	}
}

// pruneObsolete forgets the logins that cannot open anything any more.
func (r *Registry) pruneObsolete() {
	now, key := r.Now(), r.oldestKeyID()
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, x := range r.records {
		if why := x.obsoleteReason(now, key); why != "" {
			delete(r.records, id)
			r.version++
			if x.Ended == "" {
				r.Tell(x.endedEvent(why))
			}
		}
	}
}

// checkMemberships ends the logins of users who were operators of this machine and are no more. Where the user database does
// not answer, all stays as it is.
func (r *Registry) checkMemberships(ctx context.Context) {
	list, _ := r.snapshot()
	byUser := map[string][]record{}
	for _, x := range list {
		if user, watched := parseUser(x.By); watched && x.Ended == "" {
			byUser[user] = append(byUser[user], x)
		}
	}
	for user, records := range byUser {
		isMember, err := control.InGroup(ctx, user, r.Operators)
		if err != nil {
			r.Log.Debug("cannot look up the Unix groups of a user", "user", user, "err", err)
			continue
		}
		for _, x := range records {
			if isMember {
				x.Watchers = []ids.Node{r.Self}
			} else if slices.Contains(x.Watchers, r.Self) {
				x.Ended = fmt.Sprintf("%s is no longer a member of the Unix group %s on %s", user, r.Operators, r.Self)
			}
			r.mergeRecords(x)
		}
	}
}

// parseUser takes the user's name out of "alice(uid 1000)", and reports whether that is one who can lose rights: any but root.
func parseUser(by string) (name string, notRoot bool) {
	name, uid, ok := strings.Cut(by, "(uid ")
	return name, ok && uid != "0)"
}

// snapshot lists the records, those first that end first, and their version.
func (r *Registry) snapshot() ([]record, int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Values(r.records), func(a, b record) int {
		return cmp.Or(cmp.Compare(a.Until, b.Until), cmp.Compare(a.ID, b.ID))
	}), r.version
}

// countByCreator is how many records have the maker of this one.
func (r *Registry) countByCreator(like record) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.records {
		if x.By == like.By && x.Node == like.Node {
			n++
		}
	}
	return n
}

// oldestKeyID is the lowest ID of the keys that count. A rotation gives the new key a higher one.
func (r *Registry) oldestKeyID() uint32 {
	keys := r.Keys()
	if len(keys) == 0 {
		return 0
	}
	return slices.MinFunc(keys, func(a, b web.Key) int { return cmp.Compare(a.ID, b.ID) }).ID
}
