//go:build integration

package node

import (
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/operate"
	"github.com/picket-ha/picket/integration/freeport"
)

// TestLoginsEnd: a login is made, listed and revoked without a majority. That ends its open stream and no other login,
// also at a node that was down, and after restarts. A new key ends the rest.
func TestLoginsEnd(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	maker, last, away := y.boxes[0], y.boxes[1], y.boxes[2]
	at := map[*box]string{}
	for _, b := range []*box{last, away} {
		page := netip.AddrPortFrom(b.addr, freeport.Find(t))
		at[b] = "https://" + page.String() + "/"
		b.crash()
		b.rewrite(func(c *config.Node) { c.Web = page })
		b.start()
		y.settled(3)
	}
	visit := func(b *box, token string) (v *visitor, code int) {
		t.Helper()
		v = newVisitor(t, maker)
		t.Cleanup(v.browser.CloseIdleConnections)
		eventually(t, patience, "the page answers", func() bool { code = v.login(at[b], token); return code != 0 })
		return v, code
	}
	tells := func(b *box, want string) {
		t.Helper()
		eventually(t, patience, b.name+" tells: "+want, func() bool {
			told := false
			err := b.cli.Events(t.Context(), 0, false, func(e control.Event) error {
				told = told || strings.Contains(e.Text, want)
				return nil
			})
			return err == nil && told
		})
	}
	first := maker.must(control.Operation{Kind: operate.WebToken, For: time.Hour})
	tells(last, "login "+first.TokenID+" was created by root(uid 0) on node1")
	away.crash()
	maker.crash()

	second := last.must(control.Operation{Kind: operate.WebToken, For: 2 * time.Hour})
	if list := last.must(control.Operation{Kind: "web-list"}).Tokens; len(list) != 2 || list[0].ID != first.TokenID || list[1].ID != second.TokenID {
		t.Errorf("the list is %v", list)
	}
	v, _ := visit(last, first.Token)
	other, _ := visit(last, second.Token)
	tells(last, "(login "+first.TokenID+", created by root(uid 0) on node1)")
	stream, otherStream := v.follow(at[last]), other.follow(at[last])
	if a := last.must(control.Operation{Kind: "web-revoke", Text: first.TokenID}); len(a.Warnings) != 2 {
		t.Errorf("two nodes are down, and it warns %q", a.Warnings)
	}
	stream.ends()
	if code, _ := v.ask(at[last] + "v1/status"); code != http.StatusUnauthorized {
		t.Errorf("a revoked login is answered %d", code)
	}
	if code, text := other.ask(at[last] + "v1/status"); code != http.StatusOK {
		t.Errorf("the other login is answered %d %s", code, text)
	}

	maker.start()
	away.start()
	tells(away, "created by root(uid 0) on node1, has ended: revoked by root(uid 0) on node2")
	y.settled(3)
	maker.must(control.Operation{Kind: "key-rotate"})
	otherStream.ends()
	tells(away, "login "+second.TokenID+", created by root(uid 0) on node2, has ended: the cluster key was rotated")

	third := away.must(control.Operation{Kind: operate.WebToken})
	fourth := away.must(control.Operation{Kind: operate.WebToken})
	away.must(control.Operation{Kind: "web-revoke", Text: third.TokenID})
	for _, b := range y.boxes {
		b.crash()
	}
	away.start()
	for token, want := range map[string]int{third.Token: http.StatusUnauthorized, fourth.Token: http.StatusOK} {
		if _, code := visit(away, token); code != want {
			t.Errorf("alone after a restart, a login is answered %d, want %d", code, want)
		}
	}
}

// stream is the events that an open page follows.
type stream struct {
	t   *testing.T
	end chan struct{}
}

func (v *visitor) follow(page string) stream {
	v.t.Helper()
	r, err := http.NewRequestWithContext(v.t.Context(), "GET", page+"v1/events?follow=1", nil)
	if err != nil {
		v.t.Fatal(err)
	}
	r.Header = v.header.Clone()
	for name, value := range v.cookies {
		r.AddCookie(&http.Cookie{Name: name, Value: value})
	}
	res, err := v.browser.Transport.RoundTrip(r)
	if err != nil || res.StatusCode != http.StatusOK {
		v.t.Fatalf("the stream: %v, %v", res, err)
	}
	s := stream{v.t, make(chan struct{})}
	go func() {
		defer close(s.end)
		defer res.Body.Close()
		_, _ = io.Copy(io.Discard, res.Body)
	}()
	return s
}

func (s stream) ends() {
	s.t.Helper()
	select {
	case <-s.end:
	case <-time.After(patience):
		s.t.Fatal("the stream goes on")
	}
}
