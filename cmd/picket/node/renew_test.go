//go:build integration

package node

import (
	"crypto/tls"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
)

// shows returns when the certificate ends that a node shows now.
func (b *box) shows() time.Time {
	b.t.Helper()
	cfg := pki.PinConfig(b.running().trust.Authority.CA().Fingerprint(), mesh.ALPNJoin)
	c, err := tls.Dial("tcp", fmt.Sprintf("%s:%d", b.addr, b.port), cfg)
	if err != nil {
		b.t.Fatal(err)
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0].NotAfter
}

// condition returns the condition with that code that a machine's own status shows.
func (b *box) condition(code string) string {
	b.t.Helper()
	st, err := b.cli.Status(within(b.t, 3*time.Second))
	if err != nil {
		return ""
	}
	for _, c := range st.Conditions {
		if c.Code == code {
			return c.Text + " / " + c.Action
		}
	}
	return ""
}

// TestCertificates moves the clock: certificates renew themselves when a third of their life is left, without
// an election; what hinders it is said in status and mended by itself.
func TestCertificates(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	var ahead atomic.Int64
	y.tune = func(o *Options) {
		o.CheckCertificate = 50 * time.Millisecond
		o.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	}
	y.formed("prod")
	y.apply(y.file("prod", "web"))
	owner := y.runs("web")
	l := y.leading()
	_, term := l.running().raft.Leader()
	first := map[*box]time.Time{}
	hash := map[*box]string{}
	for _, b := range y.boxes {
		first[b], hash[b] = b.shows(), b.running().trust.Certificate.Identity().KeyHash
	}
	day := 24 * time.Hour

	ahead.Store(int64(240 * day)) // 125 of 365 days are left: more than a third
	<-time.After(500 * time.Millisecond)
	for _, b := range y.boxes {
		if !b.shows().Equal(first[b]) {
			t.Errorf("%s renewed too early", b.name)
		}
	}
	stuck := y.follower()
	if err := os.Chmod(stuck.running().pkiDir(), 0o750); err != nil {
		t.Fatal(err)
	}
	ahead.Store(int64(250 * day))
	for _, b := range y.boxes {
		if b == stuck {
			continue
		}
		eventually(t, patience, b.name+" shows a new certificate", func() bool { return b.shows().After(first[b].Add(200 * day)) })
		id, err := pki.LoadNode(b.running().pkiDir())
		if err != nil || !id.Expires.Equal(b.shows()) || id.KeyHash != hash[b] {
			t.Errorf("%s has on disk a certificate until %v: %v", b.name, id.Expires, err)
		}
	}
	for _, b := range []*box{stuck, l} { // at once on the node itself, and to whoever asks another
		eventually(t, patience, b.name+" says that "+stuck.name+" did not renew", func() bool {
			c := b.condition("CERT_NOT_RENEWED")
			return strings.Contains(c, stuck.name) && strings.Contains(c, "chmod 700")
		})
	}
	if err := os.Chmod(stuck.running().pkiDir(), 0o700); err != nil {
		t.Fatal(err)
	}
	eventually(t, patience, "it renews by itself", func() bool {
		return stuck.shows().After(first[stuck]) && stuck.condition("CERT_NOT_RENEWED") == ""
	})

	// Nobody noticed, and all of them talk with the new ones, also after a restart.
	if now, at := l.running().raft.Leader(); now != l.running().self || at != term {
		t.Errorf("the leader was %s of term %d, now it is %s of term %d", l.name, term, now, at)
	}
	for _, b := range y.boxes {
		if s := b.running().mesh.Stats(); s.Dropped > 0 {
			t.Errorf("%s dropped %d connections", b.name, s.Dropped)
		}
	}
	if y.runs("web") != owner {
		t.Error("the group moved")
	}
	stuck.crash()
	stuck.start()
	y.settled(3)

	// A clock that was put right again leaves no certificate from the future behind.
	ahead.Store(0)
	for _, b := range y.boxes {
		eventually(t, patience, b.name+" has a certificate of today", func() bool { return b.running().trust.Certificate.Identity().From.Before(time.Now()) })
	}

	ahead.Store(int64(28 * 365 * day))
	eventually(t, patience, "the end of the CA is announced", func() bool { return l.condition("CA_ENDING") != "" })
	// What that says is true: after the end the nodes go on, and the remedy helps.
	ahead.Store(int64(33 * 365 * day))
	for _, b := range y.boxes {
		eventually(t, patience, b.name+" renews after the end of the CA", func() bool { return b.shows().After(time.Now().Add(33 * 365 * day)) })
	}
	l.must(control.Operation{Kind: "ca-rotate"})
	eventually(t, patience, "the new CA does not end", func() bool { return l.condition("CA_ENDING") == "" })
	ahead.Store(int64(-400 * day))
	eventually(t, patience, "a clock before the cluster's own time is named", func() bool {
		return strings.Contains(y.boxes[0].condition("CLOCK_WRONG"), "399 days before this cluster was created")
	})
	if now, at := l.running().raft.Leader(); now != l.running().self || at != term {
		t.Errorf("a clock that jumped changed the leader: %s of term %d, now %s of term %d", l.name, term, now, at)
	}
}
