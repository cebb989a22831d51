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

// servedCertExpiry returns the expiry time of the certificate that the node currently presents.
func (m *testMachine) servedCertExpiry() time.Time {
	m.t.Helper()
	cfg := pki.PinnedClientConfig(m.runningNode().trust.Authority.CA().Fingerprint(), mesh.ALPNJoin)
	c, err := tls.Dial("tcp", fmt.Sprintf("%s:%d", m.addr, m.port), cfg)
	if err != nil {
		m.t.Fatal(err)
	}
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0].NotAfter
}

// conditionText returns the text and remedy of the condition with the given code in the machine's own status,
// or "" if there is none.
func (m *testMachine) conditionText(code string) string {
	m.t.Helper()
	st, err := m.client.Status(timeoutContext(m.t, 3*time.Second))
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

// TestCertificates advances the clock and checks that certificates are renewed, without an election, when a
// third of their lifetime is left. A failed renewal must be reported in the status and must succeed
// automatically once its cause is fixed.
func TestCertificates(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	var ahead atomic.Int64
	tc.editOptions = func(o *Options) {
		o.CheckCertificate = 50 * time.Millisecond
		o.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	}
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	owner := tc.waitForGroup("web")
	l := tc.waitForLeader()
	_, term := l.runningNode().raft.Leader()
	first := map[*testMachine]time.Time{}
	hash := map[*testMachine]string{}
	for _, m := range tc.machines {
		first[m], hash[m] = m.servedCertExpiry(), m.runningNode().trust.Certificate.Identity().KeyHash
	}
	day := 24 * time.Hour

	ahead.Store(int64(240 * day)) // 125 of 365 days are left, which is more than a third.
	<-time.After(500 * time.Millisecond)
	for _, m := range tc.machines {
		if !m.servedCertExpiry().Equal(first[m]) {
			t.Errorf("%s renewed too early", m.name)
		}
	}
	stuck := tc.follower()
	if err := os.Chmod(stuck.runningNode().pkiDir(), 0o750); err != nil {
		t.Fatal(err)
	}
	ahead.Store(int64(250 * day))
	for _, m := range tc.machines {
		if m == stuck {
			continue
		}
		eventually(t, waitTimeout, m.name+" shows a new certificate", func() bool { return m.servedCertExpiry().After(first[m].Add(200 * day)) })
		id, err := pki.LoadNode(m.runningNode().pkiDir())
		if err != nil || !id.Expires.Equal(m.servedCertExpiry()) || id.KeyHash != hash[m] {
			t.Errorf("the certificate on the disk of %s is not the renewed one: expires %v, error %v", m.name, id.Expires, err)
		}
	}
	for _, m := range []*testMachine{stuck, l} { // Both the node itself and the leader report the failure.
		eventually(t, waitTimeout, m.name+" says that "+stuck.name+" did not renew", func() bool {
			c := m.conditionText("CERT_NOT_RENEWED")
			return strings.Contains(c, stuck.name) && strings.Contains(c, "chmod 700")
		})
	}
	if err := os.Chmod(stuck.runningNode().pkiDir(), 0o700); err != nil {
		t.Fatal(err)
	}
	eventually(t, waitTimeout, "it renews by itself", func() bool {
		return stuck.servedCertExpiry().After(first[stuck]) && stuck.conditionText("CERT_NOT_RENEWED") == ""
	})

	// The renewal disturbed nothing, and the new certificates also work after a restart.
	if now, at := l.runningNode().raft.Leader(); now != l.runningNode().self || at != term {
		t.Errorf("the leader was %s of term %d, now it is %s of term %d", l.name, term, now, at)
	}
	for _, m := range tc.machines {
		if s := m.runningNode().mesh.Stats(); s.Dropped > 0 {
			t.Errorf("%s dropped %d connections", m.name, s.Dropped)
		}
	}
	if tc.waitForGroup("web") != owner {
		t.Error("the group moved")
	}
	stuck.crash()
	stuck.start()
	tc.waitForVoters(3)

	// After the clock is corrected, no node keeps a certificate from the future.
	ahead.Store(0)
	for _, m := range tc.machines {
		eventually(t, waitTimeout, m.name+" has a certificate of today", func() bool { return m.runningNode().trust.Certificate.Identity().From.Before(time.Now()) })
	}

	ahead.Store(int64(28 * 365 * day))
	eventually(t, waitTimeout, "the end of the CA is announced", func() bool { return l.conditionText("CA_ENDING") != "" })
	// The condition's text is accurate: the nodes keep working after the CA has expired, and the remedy works.
	ahead.Store(int64(33 * 365 * day))
	for _, m := range tc.machines {
		eventually(t, waitTimeout, m.name+" renews after the end of the CA", func() bool { return m.servedCertExpiry().After(time.Now().Add(33 * 365 * day)) })
	}
	l.mustOperate(control.Operation{Kind: "ca-rotate"})
	eventually(t, waitTimeout, "the new CA does not end", func() bool { return l.conditionText("CA_ENDING") == "" })
	ahead.Store(int64(-400 * day))
	eventually(t, waitTimeout, "a clock before the cluster's own time is named", func() bool {
		return strings.Contains(tc.machines[0].conditionText("CLOCK_WRONG"), "399 days before this cluster was created")
	})
	if now, at := l.runningNode().raft.Leader(); now != l.runningNode().self || at != term {
		t.Errorf("a clock jump changed the leader: was %s in term %d, now %s in term %d", l.name, term, now, at)
	}
}
