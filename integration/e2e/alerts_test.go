//go:build integration

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/picket-ha/picket/integration/hooksim"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/smtptest"
)

// argPost makes this test binary, run on a machine of the lab, one that takes mails and webhooks.
const argPost = "take-the-post"

// post is one alert that came.
type post struct {
	By     string // mail, hook, or the path of a receiver of hooksim
	ID     string
	Thread string
	Title  string
	Text   string
	Again  bool
	Told   hooksim.Told
}

// takePost prints what comes as a line of JSON. A line of standard input, "mute" or "speak", says whether mails are
// answered.
func takePost() error {
	var mu sync.Mutex
	out := json.NewEncoder(os.Stdout)
	tell := func(p post) {
		mu.Lock()
		defer mu.Unlock()
		_ = out.Encode(p) // nobody reads: the story is over
	}
	s := smtptest.Server{Got: func(l smtptest.Letter) {
		_, body, _ := strings.Cut(l.Data, "\n\n")
		body = strings.ReplaceAll(body, "=\n", "") // quoted-printable
		tell(post{By: "mail", ID: l.Header("Message-ID"), Thread: l.Header("In-Reply-To"), Title: l.Header("Subject"), Text: body,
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
	receivers, err := net.Listen("tcp", ":8080")
	if err != nil {
		return err
	}
	go s.Serve(mails)
	go func() {
		_ = http.Serve(receivers, &hooksim.Server{Got: func(x hooksim.Told) { tell(post{By: x.Path, Told: x}) }})
	}()
	go func() {
		_ = http.Serve(hooks, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			var h struct {
				ID, Thread, Title string
				Again             bool
			}
			if b, err := io.ReadAll(r.Body); err == nil && json.Unmarshal(b, &h) == nil {
				tell(post{By: "hook", ID: h.ID, Thread: h.Thread, Title: h.Title, Text: string(b), Again: h.Again})
			}
		}))
	}()
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		s.Mute(in.Text() == "mute")
	}
	return nil
}

// mailbox is what came to the machine that takes the post.
type mailbox struct {
	say *os.File
	mu  sync.Mutex
	all []post
}

// opens has the lab's client take the post until the test ends.
func (w *world) opens() *mailbox {
	w.t.Helper()
	inR, inW, err := os.Pipe()
	if err != nil {
		w.t.Fatal(err)
	}
	outR, outW, err := os.Pipe()
	if err != nil {
		w.t.Fatal(err)
	}
	b := &mailbox{say: inW}
	ctx, cancel := context.WithCancel(context.WithoutCancel(w.t.Context()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = w.Lab.Exec(ctx, netlab.Client, []string{"/proc/1/exe", argPost}, nil, [3]*os.File{inR, outW, os.Stderr}, nil)
		outW.Close()
	}()
	go func() {
		for in := json.NewDecoder(outR); ; {
			var p post
			if in.Decode(&p) != nil {
				return
			}
			b.mu.Lock()
			b.all = append(b.all, p)
			b.mu.Unlock()
		}
	}()
	w.t.Cleanup(func() {
		cancel()
		<-done
		for _, f := range []*os.File{inR, inW, outR} {
			f.Close()
		}
	})
	return b
}

// got are the alerts that came one way.
func (b *mailbox) got(by string) (out []post) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.all {
		if p.By == by {
			out = append(out, p)
		}
	}
	return out
}

// first waits for an alert by that way that is as wanted.
func (s *story) first(b *mailbox, by, what string, ok func(post) bool) post {
	s.Helper()
	var found post
	err := cluster.Until(s.ctx, settle, func() (string, error) {
		for _, found = range b.got(by) {
			if ok(found) {
				return "", nil
			}
		}
		return fmt.Sprintf("no %s %s came; these did: %+v", by, what, b.got(by)), nil
	})
	s.must(err)
	return found
}

// agentScript hangs as long as a file is there.
const agentScript = "#!/bin/sh\nwhile [ -e /etc/picket/hang ]; do sleep 1; done\necho \"$PICKET_alert_code\" >>/etc/picket/told\n"

const toldFile = `
alerts:
  - mail: {to: ann@example.org, server: 192.168.60.250}
  - webhook: http://192.168.60.250/hook
  - program: /etc/picket/scripts/agent
    timeout: 2s
`

// TestAlerts: an owner that dies is one message, with the fence and the takeover, whatever a program does that hangs; a
// leader that dies while it sends loses nothing, and what comes twice says so; then all is well again.
func TestAlerts(t *testing.T) {
	w := form(t)
	b := w.opens()
	var etc []string
	for _, n := range w.Nodes {
		dir := filepath.Join(w.Lab.Dir(), "nodes", n, "etc")
		etc = append(etc, dir)
		if err := os.MkdirAll(filepath.Join(dir, "scripts"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "scripts", "agent"), []byte(agentScript), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "hang"), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Apply(t.Context(), clusterFile(w.Nodes, "", "")+toldFile); err != nil {
		t.Fatal(err)
	}
	w.story("owner-dies", func(s *story) {
		s.must(s.Lab.Power(s.ctx, s.owner, false))
		death := func(p post) bool {
			return strings.Contains(p.Text, "failed over to") && strings.Contains(p.Text, s.owner+" is fenced")
		}
		one := s.first(b, "mail", "with fence and takeover", death)
		s.first(b, "hook", "with fence and takeover", death)
		if all := b.got("mail"); len(all) != 1 || one.Again || !strings.HasPrefix(one.Title, "demo: "+s.owner+" went down; web is running again after ") {
			s.Errorf("%d mails: %+v", len(all), all)
		}
		for _, dir := range etc {
			s.must(os.Remove(filepath.Join(dir, "hang")))
		}
		s.must(cluster.Until(s.ctx, act, func() (string, error) {
			for _, dir := range etc {
				if text, err := os.ReadFile(filepath.Join(dir, "told")); err == nil && strings.Contains(string(text), "GROUP_RUNS") {
					return "", nil
				}
			}
			return "the program that hung is run again", nil
		}))
	})
	w.story("leader-dies", func(s *story) {
		if _, err := b.say.WriteString("mute\n"); err != nil {
			s.Fatal(err)
		}
		idle := s.others()[0]
		if idle == s.before.Leader {
			idle = s.others()[1]
		}
		s.cut(idle, netlab.Both, netlab.LinkHeartbeat)
		one := s.first(b, "mail", "of the cable", func(p post) bool { return strings.Contains(p.Text, "eth1") })
		s.must(s.Lab.Power(s.ctx, s.before.Leader, false))
		if _, err := b.say.WriteString("speak\n"); err != nil {
			s.Fatal(err)
		}
		s.first(b, "mail", "that says that it is a repetition", func(p post) bool { return p.ID == one.ID && p.Again })
	})
	w.story("well-again", func(s *story) {
		end := s.first(b, "mail", "that all is well again", func(p post) bool { return strings.Contains(p.Title, "the cluster is healthy") })
		if end.Thread == "" {
			s.Errorf("it goes on with nothing: %+v", end)
		}
		if out := s.picket(s.owner, "alerts"); !strings.Contains(out, "all problems are resolved") || strings.Contains(out, "DELIVERY FAILED") {
			s.Errorf("%s", out)
		}
		if out := s.picket(s.owner, "alerts", "test"); strings.Count(out, ": sent") != 3*len(s.Nodes) {
			s.Errorf("%s", out)
		}
	})
}
