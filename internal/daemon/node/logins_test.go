//go:build integration

package node

import (
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/config"
)

// TestLoginRevocation checks that a web UI login can be created, listed and revoked without quorum. Revocation
// must close the login's open event stream, leave other logins valid, reach a node that was down, and survive
// restarts. A key rotation must end all remaining logins.
func TestLoginRevocation(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	maker, last, away := tc.machines[0], tc.machines[1], tc.machines[2]
	at := map[*testMachine]string{}
	for _, m := range []*testMachine{last, away} {
		page := netip.AddrPortFrom(m.addr, freeport.Find(t))
		at[m] = "https://" + page.String() + "/"
		m.crash()
		m.editNodeConfig(func(c *config.Node) { c.Web = page })
		m.start()
		tc.waitForVoters(3)
	}
	visit := func(m *testMachine, token string) (v *testBrowser, code int) {
		t.Helper()
		v = newTestBrowser(t, maker)
		t.Cleanup(v.client.CloseIdleConnections)
		eventually(t, waitTimeout, "the page answers", func() bool { code = v.login(at[m], token); return code != 0 })
		return v, code
	}
	waitForEvent := func(m *testMachine, want string) {
		t.Helper()
		eventually(t, waitTimeout, m.name+" tells: "+want, func() bool {
			told := false
			err := m.client.Events(t.Context(), 0, false, func(e control.Event) error {
				told = told || strings.Contains(withoutInvokers(e.Text), want)
				return nil
			})
			return err == nil && told
		})
	}
	first := maker.mustOperate(control.Operation{Kind: operate.WebToken, For: time.Hour})
	waitForEvent(last, "login "+first.TokenID+" was created by root(uid 0) on node1")
	away.crash()
	maker.crash()

	second := last.mustOperate(control.Operation{Kind: operate.WebToken, For: 2 * time.Hour})
	if list := last.mustOperate(control.Operation{Kind: "web-list"}).Tokens; len(list) != 2 || list[0].ID != first.TokenID || list[1].ID != second.TokenID {
		t.Errorf("got logins %v, want the first and the second in that order", list)
	}
	v, _ := visit(last, first.Token)
	other, _ := visit(last, second.Token)
	waitForEvent(last, "(login "+first.TokenID+", created by root(uid 0) on node1)")
	stream, otherStream := v.followEvents(at[last]), other.followEvents(at[last])
	if a := last.mustOperate(control.Operation{Kind: "web-revoke", Text: first.TokenID}); len(a.Warnings) != 2 {
		t.Errorf("revoking while two nodes are down: got warnings %q, want 2", a.Warnings)
	}
	stream.waitForClose()
	if code, _ := v.get(at[last] + "v1/status"); code != http.StatusUnauthorized {
		t.Errorf("revoked login: got HTTP status %d, want 401", code)
	}
	if code, text := other.get(at[last] + "v1/status"); code != http.StatusOK {
		t.Errorf("login that was not revoked: got HTTP status %d %s, want 200", code, text)
	}

	maker.start()
	away.start()
	waitForEvent(away, "created by root(uid 0) on node1, has ended: revoked by root(uid 0) on node2")
	tc.waitForVoters(3)
	maker.mustOperate(control.Operation{Kind: "key-rotate"})
	otherStream.waitForClose()
	waitForEvent(away, "login "+second.TokenID+", created by root(uid 0) on node2, has ended: the cluster key was rotated")

	third := away.mustOperate(control.Operation{Kind: operate.WebToken})
	fourth := away.mustOperate(control.Operation{Kind: operate.WebToken})
	away.mustOperate(control.Operation{Kind: "web-revoke", Text: third.TokenID})
	for _, m := range tc.machines {
		m.crash()
	}
	away.start()
	for token, want := range map[string]int{third.Token: http.StatusUnauthorized, fourth.Token: http.StatusOK} {
		if _, code := visit(away, token); code != want {
			t.Errorf("login on a node that restarted without its peers: got HTTP status %d, want %d", code, want)
		}
	}
}

// eventStream is the event stream that an open web UI follows.
type eventStream struct {
	t      *testing.T
	closed chan struct{}
}

func (v *testBrowser) followEvents(page string) eventStream {
	v.t.Helper()
	r, err := http.NewRequestWithContext(v.t.Context(), "GET", page+"v1/events?follow=1", nil)
	if err != nil {
		v.t.Fatal(err)
	}
	r.Header = v.header.Clone()
	for name, value := range v.cookies {
		r.AddCookie(&http.Cookie{Name: name, Value: value})
	}
	res, err := v.client.Transport.RoundTrip(r)
	if err != nil || res.StatusCode != http.StatusOK {
		v.t.Fatalf("opening the event stream: got response %v, error %v; want status 200", res, err)
	}
	s := eventStream{v.t, make(chan struct{})}
	go func() {
		defer close(s.closed)
		defer res.Body.Close()
		_, _ = io.Copy(io.Discard, res.Body)
	}()
	return s
}

func (s eventStream) waitForClose() {
	s.t.Helper()
	select {
	case <-s.closed:
	case <-time.After(waitTimeout):
		s.t.Fatal("the event stream was not closed")
	}
}
