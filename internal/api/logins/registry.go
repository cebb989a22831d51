// Package logins tracks web UI logins: who created each one, and which ones have ended before their expiry.
// Nodes exchange the list directly rather than through the Raft log, because the web UI is needed most when the
// cluster has no quorum.
package logins

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/api/server"
	"github.com/picket-ha/picket/internal/api/web"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// File is the name of the file in the state directory that stores the list of logins.
const File = "logins.json"

const (
	// maxPerCreator is the maximum number of recorded logins that one user has created on one node.
	maxPerCreator = 1024
	// maxUnwatchedTTL is the maximum lifetime of a login if no node could detect that its creator has lost
	// permission.
	maxUnwatchedTTL = time.Hour
)

// Options configures a [Registry].
type Options struct {
	Self ids.Node
	Log  *slog.Logger
	Now  func() time.Time
	Keys web.Keys
	// Operators is the Unix group whose members may create logins.
	Operators string
	// Others returns the other nodes of the cluster, and must work even before the Raft log has been replayed.
	// Call sends an RPC to one of them.
	Others func() []ids.Node
	Call   cluster.CallFunc
	// Dir is the state directory. Keep writes v as JSON to File in that directory, and reports whether it
	// succeeded.
	Dir  string
	Keep func(v any) bool
	// Tell records an event.
	Tell func(reason.Reason)
}

// Registry is one node's list of web UI logins. It is safe for concurrent use.
type Registry struct {
	Options
	wake   chan struct{}
	ready  chan struct{} // closed after the first exchange with the other nodes
	saveMu sync.Mutex    // prevents an older list from overwriting a newer one

	mu            sync.Mutex
	records       map[string]record
	version       int              // incremented on every change to records
	ackedVersions map[ids.Node]int // the latest version that each node has acknowledged
}

// New returns a Registry that holds the saved list, and registers its RPC handler in calls.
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

// Make creates a login for the local user by, valid for ttl, and notifies the reachable nodes. If the user is
// neither root nor a member of the operators group, the lifetime is limited to one hour.
func (r *Registry) Make(ctx context.Context, by string, ttl time.Duration) (control.Answer, error) {
	a := control.Answer{Text: "anyone who has the token can view the web UI"}
	var watchers []ids.Node
	if user, watched := parseUser(by); watched {
		if isMember, err := server.IsUserInGroup(ctx, user, r.Operators); isMember || err != nil {
			watchers = []ids.Node{r.Self}
		} else if ttl > maxUnwatchedTTL {
			// The process has the group but the user does not, as with a shell that outlived the membership or
			// a systemd unit with supplementary groups.
			ttl = maxUnwatchedTTL
			a.Warnings = []string{fmt.Sprintf("the login is limited to %v, because this process has the Unix group %s but its user %s is not a member of it", ttl, r.Operators, user)}
		}
	}
	token, grant := r.Keys.NewTokenWithGrant(r.Now().Add(ttl))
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
	r.syncWithPeers(ctx)
	cluster.Wake(r.wake) // Run saves the list, so that a hung disk cannot block access to the web UI.
	a.Token, a.TokenID, a.Expires = token, created.ID, created.expiry()
	return a, nil
}

// List returns the logins that are valid according to this node and the nodes that it can reach.
func (r *Registry) List(ctx context.Context) control.Answer {
	r.syncWithPeers(ctx)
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

// Revoke ends the login with the given ID on behalf of the user by. Root may revoke any login, and an operator
// only logins created under the same user name. The answer includes a warning for each node that could not be
// notified.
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
	changed := x.Ended == ""
	x.Ended = cmp.Or(x.Ended, "revoked by "+by+" on "+string(r.Self))
	r.mergeRecords(x)
	a := control.Answer{Changed: changed, Text: fmt.Sprintf("login %s of %s is no longer valid", id, x.creator()), Warnings: r.syncWithPeers(ctx)}
	if !r.save() {
		a.Warnings = append(a.Warnings, "this node could not save the revocation, so after a restart it must learn of it from another node; check this node's log")
	}
	return a, nil
}

// AuthorizeGrant reports whether a login with a valid signature is still allowed to use the web UI, and returns its
// creator. An unlisted login is added to the list, because the node that created it may have been
// unreachable since.
func (r *Registry) AuthorizeGrant(g web.Grant) (by string, ok bool) {
	r.mu.Lock()
	x, known := r.records[g.ID]
	if !known {
		x = newRecord(g)
	}
	r.mu.Unlock()
	if x.By == "" && (known || r.countByCreator(x) < maxPerCreator) {
		r.mergeRecords(x)
	}
	return x.creator(), x.Ended == ""
}

// mergeRecords merges list into the registry, ignoring obsolete records. It emits an event for each login that
// it newly learns was created or has ended.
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

// pruneObsolete discards the records of logins that can no longer be used, and emits an event for each one that
// had not already ended.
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

// endLoginsOfFormerOperators ends the logins of users who were in this machine's operators group and no longer are. It
// also adds this node as a watcher of the logins of current members. If a user lookup fails, that user's logins
// are left unchanged.
func (r *Registry) endLoginsOfFormerOperators(ctx context.Context) {
	list, _ := r.snapshot()
	byUser := map[string][]record{}
	for _, x := range list {
		if user, watched := parseUser(x.By); watched && x.Ended == "" {
			byUser[user] = append(byUser[user], x)
		}
	}
	for user, records := range byUser {
		isMember, err := server.IsUserInGroup(ctx, user, r.Operators)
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

// parseUser extracts the user name from a string such as "alice(uid 1000)". notRoot reports whether it is a
// known user other than root, who can therefore lose permission.
func parseUser(by string) (name string, notRoot bool) {
	name, uid, ok := strings.Cut(by, "(uid ")
	return name, ok && uid != "0)"
}

// snapshot returns the records, sorted by expiry time, and the current version.
func (r *Registry) snapshot() ([]record, int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Values(r.records), func(a, b record) int {
		return cmp.Or(cmp.Compare(a.Until, b.Until), cmp.Compare(a.ID, b.ID))
	}), r.version
}

// countByCreator returns the number of records with the same creator and node as the given record.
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

// oldestKeyID returns the lowest ID among the valid signing keys, or 0 if there are none. A key rotation gives
// the new key a higher ID.
func (r *Registry) oldestKeyID() uint32 {
	keys := r.Keys()
	if len(keys) == 0 {
		return 0
	}
	return slices.MinFunc(keys, func(a, b web.Key) int { return cmp.Compare(a.ID, b.ID) }).ID
}

const (
	// exchangeMethod is the RPC that sends this node's records to another node. The response holds the merged
	// records of both.
	exchangeMethod  = "logins"
	exchangeTimeout = time.Second
	// pollInterval is the time between checks of the creators' group memberships, and between attempts to reach
	// a node that has not acknowledged the list.
	pollInterval = 5 * time.Second
)

// Run maintains the list until ctx is done. It periodically prunes obsolete records, checks the creators'
// permissions, exchanges the list with other nodes and saves any changes.
func (r *Registry) Run(ctx context.Context) error {
	r.syncWithPeers(ctx)
	close(r.ready)
	savedVersion := 1 // the version that New loaded from disk
	return cluster.RunLoop(ctx, r.wake, func(bool) time.Duration {
		r.pruneObsolete()
		r.endLoginsOfFormerOperators(ctx)
		r.syncWithPeers(ctx)
		if _, version := r.snapshot(); version != savedVersion && r.save() {
			savedVersion = version
		}
		return pollInterval
	})
}

// Ready returns a channel that is closed once Run has queried the other nodes for revocations that this node
// missed while it was down. The other nodes need not have responded.
func (r *Registry) Ready() <-chan struct{} { return r.ready }

// syncWithPeers sends the list to each node that has not acknowledged the current version, and merges the responses.
// It returns a warning for each node that did not receive the list, worded for a user who has just revoked a
// login.
func (r *Registry) syncWithPeers(ctx context.Context) (warnings []string) {
	list, version := r.snapshot()
	nodes := r.Others()
	r.mu.Lock()
	nodes = slices.DeleteFunc(nodes, func(n ids.Node) bool { return r.ackedVersions[n] >= version })
	r.mu.Unlock()
	if len(nodes) == 0 {
		return nil
	}
	body, _ := json.Marshal(list) // Encoding strings and numbers cannot fail.
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	for _, a := range cluster.CallAll(ctx, nodes, r.Call, exchangeMethod, body) {
		theirs, err := decodeRecords(a.Body)
		if a.Err != nil || err != nil {
			warnings = append(warnings, fmt.Sprintf("%s did not respond; if it serves the web UI, it accepts the login until another node notifies it", a.From))
			continue
		}
		r.mergeRecords(theirs...)
		r.mu.Lock()
		r.ackedVersions[a.From] = max(r.ackedVersions[a.From], version)
		r.mu.Unlock()
	}
	return warnings
}

// handleExchange serves exchangeMethod. It merges the caller's records, saves any changes and returns the
// merged list.
func (r *Registry) handleExchange(_ context.Context, c cluster.Call) ([]byte, error) {
	theirs, err := decodeRecords(c.Body)
	if err != nil {
		return nil, err
	}
	_, before := r.snapshot()
	r.mergeRecords(theirs...)
	list, version := r.snapshot()
	if version != before {
		r.save()
	}
	return json.Marshal(list)
}

// save writes the list to disk and reports whether it succeeded.
func (r *Registry) save() bool {
	r.saveMu.Lock()
	defer r.saveMu.Unlock()
	list, _ := r.snapshot()
	return r.Keep(list)
}

// load reads the saved list. A damaged file does not prevent the node from starting, because the other nodes
// also have the list.
func (r *Registry) load() {
	path := filepath.Join(r.Dir, File)
	b, err := os.ReadFile(path)
	var list []record
	if err == nil {
		list, err = decodeRecords(b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.Log.Warn("failed to read the list of web UI logins; it will be copied from the other nodes",
			"code", reason.StateFileUnreadable, "file", path, "err", err)
		r.version++ // Make Run overwrite the damaged file.
		return
	}
	for _, x := range list {
		r.records[x.ID] = x
	}
}
