//go:build integration

package e2e

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/hooksim"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/smtptest"
)

// argAlertReceiver is the argument that makes this test binary run alertReceiverMain on a lab machine.
const argAlertReceiver = "take-the-post"

// receivedAlert is an alert that the receiver has accepted.
type receivedAlert struct {
	By     string // "mail", "hook", or the path of a hooksim receiver
	ID     string
	Thread string
	Title  string
	Text   string
	Again  bool
	Told   hooksim.Notification
}

// receiverCertificate returns the self-signed certificate of the hooksim receivers. It is the same in the test and in the receiver's process.
func receiverCertificate() (tls.Certificate, error) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC),
		IPAddresses: []net.IP{net.IPv4(192, 168, 60, 250)}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

// alertReceiverMain accepts mails and webhooks and prints each as a line of JSON. The line "mute" on standard
// input stops the mail server from replying, and "speak" makes it reply again.
func alertReceiverMain() error {
	var mu sync.Mutex
	out := json.NewEncoder(os.Stdout)
	emit := func(p receivedAlert) {
		mu.Lock()
		defer mu.Unlock()
		_ = out.Encode(p) // This fails only when the test has ended.
	}
	s := smtptest.Server{OnMessage: func(l smtptest.Message) {
		_, body, _ := strings.Cut(l.Data, "\n\n")
		body = strings.ReplaceAll(body, "=\n", "") // Remove the soft line breaks of quoted-printable.
		emit(receivedAlert{By: "mail", ID: l.Header("Message-ID"), Thread: l.Header("In-Reply-To"), Title: l.Header("Subject"), Text: body,
			Again: strings.HasPrefix(body, "This message may be a duplicate")})
	}}
	mails, err := net.Listen("tcp", ":25")
	if err != nil {
		return err
	}
	hooks, err := net.Listen("tcp", ":80")
	if err != nil {
		return err
	}
	cert, err := receiverCertificate()
	if err != nil {
		return err
	}
	receivers, err := tls.Listen("tcp", ":8443", &tls.Config{Certificates: []tls.Certificate{cert}})
	if err != nil {
		return err
	}
	go s.Serve(mails)
	go func() {
		_ = http.Serve(receivers, &hooksim.Server{OnNotification: func(x hooksim.Notification) { emit(receivedAlert{By: x.Path, Told: x}) }})
	}()
	go func() {
		_ = http.Serve(hooks, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			var h struct {
				ID, Thread, Title string
				Again             bool
			}
			if b, err := io.ReadAll(r.Body); err == nil && json.Unmarshal(b, &h) == nil {
				emit(receivedAlert{By: "hook", ID: h.ID, Thread: h.Thread, Title: h.Title, Text: string(b), Again: h.Again})
			}
		}))
	}()
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		s.DropAcks(in.Text() == "mute")
	}
	return nil
}

// alertInbox collects the alerts that alertReceiverMain reports.
type alertInbox struct {
	// the receiver's standard input
	control *os.File
	mu      sync.Mutex
	alerts  []receivedAlert
}

// startAlertReceiver runs alertReceiverMain on the lab's client until the test ends.
func (tc *testCluster) startAlertReceiver() *alertInbox {
	tc.t.Helper()
	inR, inW, err := os.Pipe()
	if err != nil {
		tc.t.Fatal(err)
	}
	outR, outW, err := os.Pipe()
	if err != nil {
		tc.t.Fatal(err)
	}
	b := &alertInbox{control: inW}
	ctx, cancel := context.WithCancel(context.WithoutCancel(tc.t.Context()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = tc.Lab.Exec(ctx, netlab.Client, []string{"/proc/1/exe", argAlertReceiver}, nil, [3]*os.File{inR, outW, os.Stderr}, nil)
		outW.Close()
	}()
	go func() {
		for in := json.NewDecoder(outR); ; {
			var p receivedAlert
			if in.Decode(&p) != nil {
				return
			}
			b.mu.Lock()
			b.alerts = append(b.alerts, p)
			b.mu.Unlock()
		}
	}()
	tc.t.Cleanup(func() {
		cancel()
		<-done
		for _, f := range []*os.File{inR, inW, outR} {
			f.Close()
		}
	})
	return b
}

// receivedVia returns the alerts that have arrived through channel, which is a value of receivedAlert.By.
func (b *alertInbox) receivedVia(channel string) (out []receivedAlert) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.alerts {
		if p.By == channel {
			out = append(out, p)
		}
	}
	return out
}

// awaitAlert waits for an alert that arrived through channel and satisfies ok, and returns the first one.
func (s *scenario) awaitAlert(inbox *alertInbox, channel, what string, ok func(receivedAlert) bool) receivedAlert {
	s.Helper()
	var found receivedAlert
	err := cluster.PollUntil(s.ctx, settleTimeout, func() (string, error) {
		for _, found = range inbox.receivedVia(channel) {
			if ok(found) {
				return "", nil
			}
		}
		return fmt.Sprintf("no %s %s came; these did: %+v", channel, what, inbox.receivedVia(channel)), nil
	})
	s.must(err)
	return found
}

// alertProgramScript is an alert program that hangs while /etc/picket/hang exists, and then records the alert's
// code.
const alertProgramScript = "#!/bin/sh\nwhile [ -e /etc/picket/hang ]; do sleep 1; done\necho \"$PICKET_alert_code\" >>/etc/picket/told\n"

const alertsConfig = `
alerts:
  - mail: {to: ann@example.org, server: 192.168.60.250}
  - webhook: http://192.168.60.250/hook
  - program: /etc/picket/scripts/agent
    timeout: 2s
`

// TestAlerts checks alert delivery:
//
//   - The crash of an owner produces one message that covers both the fence and the failover, even while an
//     alert program hangs.
//   - No alert is lost when the leader crashes while sending it, and the repeated message is marked as a
//     possible duplicate.
//   - A final message reports that the cluster is healthy again.
func TestAlerts(t *testing.T) {
	tc := newCluster(t)
	inbox := tc.startAlertReceiver()
	var etc []string
	for _, n := range tc.Nodes {
		dir := filepath.Join(tc.Lab.Dir(), "nodes", n, "etc")
		etc = append(etc, dir)
		if err := os.MkdirAll(filepath.Join(dir, "scripts"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "scripts", "agent"), []byte(alertProgramScript), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "hang"), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := tc.Apply(t.Context(), clusterFile(tc.Nodes, "", "")+alertsConfig); err != nil {
		t.Fatal(err)
	}
	tc.runScenario("owner-dies", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		reportsFailover := func(p receivedAlert) bool {
			return strings.Contains(p.Text, "failed over to") && strings.Contains(p.Text, s.owner+" is fenced")
		}
		alert := s.awaitAlert(inbox, "mail", "with fence and takeover", reportsFailover)
		s.awaitAlert(inbox, "hook", "with fence and takeover", reportsFailover)
		if all := inbox.receivedVia("mail"); len(all) != 1 || alert.Again || !strings.HasPrefix(alert.Title, "demo: "+s.owner+" went down; web is running again after ") {
			s.Errorf("%d mails: %+v", len(all), all)
		}
		for _, dir := range etc {
			s.must(os.Remove(filepath.Join(dir, "hang")))
		}
		s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
			for _, dir := range etc {
				if text, err := os.ReadFile(filepath.Join(dir, "told")); err == nil && strings.Contains(string(text), "GROUP_RUNS") {
					return "", nil
				}
			}
			return "the program that hung is run again", nil
		}))
	})
	tc.runScenario("leader-dies", func(s *scenario) {
		if _, err := inbox.control.WriteString("mute\n"); err != nil {
			s.Fatal(err)
		}
		idle := s.otherMembers()[0]
		if idle == s.before.Leader {
			idle = s.otherMembers()[1]
		}
		s.cutLinks(idle, netlab.Both, netlab.LinkHeartbeat)
		alert := s.awaitAlert(inbox, "mail", "of the cable", func(p receivedAlert) bool { return strings.Contains(p.Text, "eth1") })
		s.must(s.Lab.SetPower(s.ctx, s.before.Leader, false))
		if _, err := inbox.control.WriteString("speak\n"); err != nil {
			s.Fatal(err)
		}
		s.awaitAlert(inbox, "mail", "that says that it is a repetition", func(p receivedAlert) bool { return p.ID == alert.ID && p.Again })
	})
	tc.runScenario("well-again", func(s *scenario) {
		end := s.awaitAlert(inbox, "mail", "that all is well again", func(p receivedAlert) bool { return strings.Contains(p.Title, "the cluster is healthy") })
		if end.Thread == "" {
			s.Errorf("it goes on with nothing: %+v", end)
		}
		if out := s.runPicket(s.owner, "alerts"); !strings.Contains(out, "all problems are resolved") || strings.Contains(out, "DELIVERY FAILED") {
			s.Errorf("%s", out)
		}
		if out := s.runPicket(s.owner, "alerts", "test"); strings.Count(out, ": sent") != 3*len(s.Nodes) {
			s.Errorf("%s", out)
		}
	})
}
