package logins

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/api/web"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const root, alice, bob = "root(uid 0)", "alice(uid 1000)", "bob(uid 1001)"

// testCluster connects three registries through direct calls. A node without an entry in calls is unreachable.
type testCluster struct {
	t      *testing.T
	now    time.Time
	key    uint32
	dir    string
	calls  map[ids.Node]cluster.CallMux
	events map[ids.Node]*[]string
}

func newTestCluster(t *testing.T) (c *testCluster, n1, n2, n3 *Registry) {
	c = &testCluster{t: t, now: time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC), key: 1, dir: t.TempDir(),
		calls: map[ids.Node]cluster.CallMux{}, events: map[ids.Node]*[]string{}}
	return c, c.start("n1"), c.start("n2"), c.start("n3")
}

func (c *testCluster) start(name ids.Node) *Registry {
	dir, events := filepath.Join(c.dir, string(name)), new([]string)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		c.t.Fatal(err)
	}
	c.calls[name], c.events[name] = cluster.CallMux{}, events
	return New(Options{
		Self:      name,
		Log:       slog.New(slog.DiscardHandler),
		Now:       func() time.Time { return c.now },
		Keys:      func() []web.Key { return []web.Key{{ID: c.key, Secret: []byte("secret")}} },
		Operators: "oncall",
		Others: func() []ids.Node {
			return slices.DeleteFunc([]ids.Node{"n1", "n2", "n3"}, func(n ids.Node) bool { return n == name })
		},
		Call: func(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
			if c.calls[to] == nil || c.calls[name] == nil {
				return nil, errors.New("no route")
			}
			return c.calls[to].Dispatch(ctx, name, method, body)
		},
		Dir: dir,
		Keep: func(v any) bool {
			b, err := json.Marshal(v)
			return err == nil && os.WriteFile(filepath.Join(dir, File), b, 0o600) == nil
		},
		Tell: func(r reason.Reason) { *events = append(*events, r.Text()) },
	}, c.calls[name])
}

func (c *testCluster) login(r *Registry, by string, ttl time.Duration) web.Grant {
	c.t.Helper()
	a, err := r.Make(c.t.Context(), by, ttl)
	if err != nil {
		c.t.Fatal(err)
	}
	return web.Grant{ID: a.TokenID, Key: c.key, Until: a.Expires}
}

func (c *testCluster) checkAdmitted(g web.Grant, want bool, at ...*Registry) {
	c.t.Helper()
	for _, r := range at {
		if _, ok := r.AuthorizeGrant(g); ok != want {
			c.t.Errorf("%s: Admit(login %s) = %t, want %t", r.Self, g.ID, ok, want)
		}
	}
}

func (c *testCluster) checkEvents(n ids.Node, want ...string) {
	c.t.Helper()
	if got := *c.events[n]; !slices.EqualFunc(got, want, strings.Contains) {
		c.t.Errorf("%s reported the events %q, want %q", n, got, want)
	}
	*c.events[n] = nil
}

// TestRevoke checks that Revoke warns about the nodes that it could not notify, that those nodes later learn of
// the revocation from any other node, and that the revocation survives a restart.
func TestRevoke(t *testing.T) {
	c, n1, n2, n3 := newTestCluster(t)
	g, other := c.login(n1, root, time.Hour), c.login(n1, root, time.Hour)
	c.calls["n1"], c.calls["n3"] = nil, nil
	if _, err := n2.Revoke(t.Context(), alice, g.ID); control.ExitCode(err) != control.ExitRefused {
		t.Errorf("operator revoking root's login: got error %v, want ExitRefused", err)
	}
	if _, err := n2.Revoke(t.Context(), root, "00000000"); control.ExitCode(err) != control.ExitRefused {
		t.Errorf("revoking an unknown login: got error %v, want ExitRefused", err)
	}
	a, err := n2.Revoke(t.Context(), root, g.ID)
	if want := []string{"n1 did not respond", "n3 did not respond"}; err != nil || !slices.EqualFunc(a.Warnings, want, strings.HasPrefix) {
		t.Errorf("%q, %v", a.Warnings, err)
	}
	c.checkEvents("n2", "created by root(uid 0) on n1", "created by", "created by root(uid 0) on n1, has ended: revoked by root(uid 0) on n2")
	n2 = c.start("n2")
	c.checkAdmitted(g, false, n2)
	c.checkEvents("n2")
	if err := os.WriteFile(filepath.Join(n3.Dir, File), []byte("[{"), 0o600); err != nil {
		t.Fatal(err)
	}
	n1, n3 = c.start("n1"), c.start("n3")
	n1.syncWithPeers(t.Context())
	n3.syncWithPeers(t.Context())
	c.checkAdmitted(g, false, n1, n2, n3)
	c.checkAdmitted(other, true, n1, n2, n3)
	if list := n3.List(t.Context()).Tokens; len(list) != 1 || list[0] != (control.Token{ID: other.ID, By: "root(uid 0) on n1", Expires: other.Until}) {
		t.Errorf("unexpected login list: %v", list)
	}
}

// TestLoginCreatedWithSudo checks that a login which names the person behind root still belongs to root.
func TestLoginCreatedWithSudo(t *testing.T) {
	c, n1, _, _ := newTestCluster(t)
	const sudo = "alice as " + root
	g := c.login(n1, sudo, 2*time.Hour)
	n1.endLoginsOfFormerOperators(t.Context())
	if list := n1.List(t.Context()).Tokens; len(list) != 1 || list[0].By != sudo+" on n1" || list[0].Expires.Sub(n1.Now()) <= maxUnwatchedTTL {
		t.Errorf("got the logins %v, want one of %s with its full lifetime", list, sudo)
	}
	if _, err := n1.Revoke(t.Context(), alice, g.ID); control.ExitCode(err) != control.ExitRefused {
		t.Errorf("operator revoking root's login: got error %v, want ExitRefused", err)
	}
	if _, err := n1.Revoke(t.Context(), "bob as "+root, g.ID); err != nil {
		t.Error(err)
	}
}

// TestUnlistedLogin checks that a login whose creator is unreachable is accepted, and can be revoked after its first use.
func TestUnlistedLogin(t *testing.T) {
	c, n1, n2, _ := newTestCluster(t)
	grant := func(id string) web.Grant { return web.Grant{ID: id, Key: 1, Until: c.now.Add(time.Hour)} }
	c.checkAdmitted(grant("0000000a"), true, n1)
	c.checkAdmitted(grant("0000000b"), true, n1)
	if list := n2.List(t.Context()).Tokens; len(list) != 2 || list[0].By != "an unknown user" {
		t.Fatalf("unexpected login list: %v", list)
	}
	if _, err := n2.Revoke(t.Context(), root, "0000000a"); err != nil {
		t.Fatal(err)
	}
	c.checkAdmitted(grant("0000000a"), false, n1, n2)
}

// TestExpiryAndKeyRotation checks that expiry and key rotation end logins with an event, and that stepping the
// clock backward does not revive a revoked login.
func TestExpiryAndKeyRotation(t *testing.T) {
	c, n1, n2, _ := newTestCluster(t)
	revoked := c.login(n1, root, time.Minute)
	c.login(n1, root, time.Hour)
	c.login(n1, root, 48*time.Hour)
	if _, err := n1.Revoke(t.Context(), root, revoked.ID); err != nil {
		t.Fatal(err)
	}
	c.checkEvents("n2", "was created", "was created", "was created", "revoked")
	c.now = c.now.Add(time.Hour)
	n2.pruneObsolete()
	n2.syncWithPeers(t.Context())
	c.checkEvents("n2", "has ended: it has expired")
	c.now = c.now.Add(-time.Hour)
	c.checkAdmitted(revoked, false, n2)
	c.key++
	n2.pruneObsolete()
	c.checkEvents("n2", "has ended: the cluster key was rotated")
	if list, _ := n2.snapshot(); len(list) != 0 {
		t.Errorf("got remaining logins %v, want none", list)
	}
}

// FuzzRecords checks that merge is commutative and idempotent for arbitrary records, so that the order of
// exchanges does not matter.
func FuzzRecords(f *testing.F) {
	f.Add([]byte(`[{"id":"0a","key":1,"until":9,"by":"a(uid 1)","node":"n1","watchers":["n2","n1"]},{"id":"0a","ended":"x"}]`))
	f.Add([]byte(`[null,{}]`))
	f.Fuzz(func(t *testing.T, b []byte) {
		list, err := decodeRecords(b)
		if err != nil || len(list) < 2 {
			return
		}
		x, y := list[0], list[1]
		y.ID = x.ID
		if one, other := merge(x, y), merge(y, x); !reflect.DeepEqual(one, other) || !reflect.DeepEqual(merge(one, x), one) {
			t.Errorf("merge is not commutative and idempotent: %+v and %+v give %+v or %+v", x, y, one, other)
		}
	})
}
