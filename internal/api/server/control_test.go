package server

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/integration/tempdir"
	"github.com/picket-ha/picket/internal/report/events"
)

func TestMain(m *testing.M) {
	tempdir.UseShort()
	goleak.VerifyTestMain(m)
}

// fakeBackend is a Backend with fixed responses. A test can replace Status and Operate.
type fakeBackend struct {
	*events.EventLog
	status  func(context.Context) (control.Status, error)
	operate func(context.Context, control.Operation) (control.Answer, error)
}

var _ Backend = (*fakeBackend)(nil)

func (f *fakeBackend) Status(ctx context.Context) (control.Status, error) {
	if f.status != nil {
		return f.status(ctx)
	}
	return control.Status{Cluster: "prod", State: control.StateOK}, nil
}

func (f *fakeBackend) Why(_ context.Context, s string) (control.Explanation, error) {
	if s != "web" {
		return control.Explanation{}, control.Usage("%q is neither a group nor a node", s)
	}
	return control.Explanation{Subject: s, Kind: "group"}, nil
}
func (f *fakeBackend) Local(context.Context) (control.Local, error) {
	return control.Local{Node: "node1"}, nil
}
func (f *fakeBackend) FenceHistory(context.Context) ([]control.FenceRecord, error) { return nil, nil }
func (f *fakeBackend) Simulate(_ context.Context, q control.SimulateQuery) (control.Forecast, error) {
	return control.Forecast{Lose: q.Lose, Proof: q.Proof}, nil
}
func (f *fakeBackend) Metrics(context.Context) ([]byte, error) { return []byte("picket_up 1\n"), nil }
func (f *fakeBackend) Shadow(context.Context) (control.Shadow, error) {
	return control.Shadow{Cluster: "prod"}, nil
}
func (f *fakeBackend) Alerts(context.Context) (control.Alerts, error) { return control.Alerts{}, nil }
func (f *fakeBackend) ConfigHistory(context.Context) ([]control.ConfigRevision, error) {
	return nil, nil
}
func (f *fakeBackend) Config(_ context.Context, rev uint64) (control.ConfigText, error) {
	if rev == 9 {
		return control.ConfigText{}, control.Refused("REFUSED_UNKNOWN", "revision 9 is not known", "")
	}
	return control.ConfigText{Source: "cluster: prod\n"}, nil
}
func (f *fakeBackend) Check(op control.Operation) *control.Error { return op.Check() }

func (f *fakeBackend) ForOperators(kind string) bool { return kind == "group-move" }

func (f *fakeBackend) Operate(ctx context.Context, op control.Operation) (control.Answer, error) {
	if f.operate != nil {
		return f.operate(ctx, op)
	}
	return control.Answer{Text: op.Kind + " by " + op.Operator}, nil
}

func discardLogger() *slog.Logger { return slog.New(slog.DiscardHandler) }

// startServer serves b on a real socket until the test ends, and returns the socket's path.
func startServer(t *testing.T, b Backend, opt Options) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "p.sock")
	ln, err := Listen(path, "root", discardLogger())
	if err != nil {
		t.Fatal(err)
	}
	s := NewServer(b, discardLogger(), opt)
	done := make(chan error, 1)
	go func() { done <- s.Serve(ln) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := s.Close(ctx); err != nil {
			t.Errorf("close: %v", err)
		}
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
		if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the socket was left behind: %v", err)
		}
	})
	return path
}

// peerWithUID returns an Options.PeerOf function that attributes every connection to uid.
func peerWithUID(uid uint32) func(net.Conn) Peer {
	return func(net.Conn) Peer { return Peer{UID: uid, Known: true} }
}

// TestRoutes checks that the client's requests reach the backend and return its results, and that the server
// overwrites Operation.Operator.
func TestRoutes(t *testing.T) {
	ctx := context.Background()
	c := control.NewClient(startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{PeerOf: peerWithUID(0)}))
	if s, err := c.Status(ctx); err != nil || s.Cluster != "prod" {
		t.Errorf("status %+v %v", s, err)
	}
	if e, err := c.Why(ctx, "web"); err != nil || e.Kind != "group" {
		t.Errorf("why %+v %v", e, err)
	}
	if _, err := c.Why(ctx, "no such/&?"); control.ExitCode(err) != control.ExitUsage || !strings.Contains(err.Error(), "no such/&?") {
		t.Errorf("why: %v", err)
	}
	if _, err := c.Why(ctx, ""); control.ExitCode(err) != control.ExitUsage {
		t.Errorf("Why with an empty subject: %v", err)
	}
	if h, err := c.FenceHistory(ctx); err != nil || h == nil {
		t.Errorf("history %v %v", h, err)
	}
	if l, err := c.Local(ctx); err != nil || l.Node != "node1" {
		t.Errorf("local %+v %v", l, err)
	}
	if m, err := c.Metrics(ctx); err != nil || string(m) != "picket_up 1\n" {
		t.Errorf("metrics %q %v", m, err)
	}
	if q, err := c.Simulate(ctx, control.SimulateQuery{Lose: []string{"node1", "n&2"}, Proof: control.ProofNone}); err != nil || len(q.Lose) != 2 || q.Lose[1] != "n&2" || q.Proof != control.ProofNone {
		t.Errorf("simulate: %+v %v", q, err)
	}
	for _, q := range []control.SimulateQuery{{}, {Lose: []string{"a"}, Proof: "maybe"}, {Lose: []string{"a", "a"}}, {Lose: []string{""}}, {Lose: make([]string, 17)}} {
		if q.Check() == nil {
			t.Errorf("%+v is accepted", q)
		}
	}
	if list, err := c.ConfigHistory(ctx); err != nil || list == nil || len(list) != 0 {
		t.Errorf("config history: %v %v", list, err)
	}
	if _, err := c.Config(ctx, 9); control.ExitCode(err) != control.ExitRefused {
		t.Errorf("unknown revision: %v", err)
	}
	if s, err := c.Config(ctx, 0); err != nil || s.Source != "cluster: prod\n" {
		t.Errorf("config %v %v", s, err)
	}
	a, err := c.Operate(ctx, control.Operation{Kind: "fence", Node: "node2", Operator: "forged"})
	if err != nil || !fenceByRoot.MatchString(a.Text) || strings.Contains(a.Text, "forged") {
		t.Errorf("operate %+v %v", a, err)
	}
}

// fenceByRoot matches the answer to root, even if the tests run under sudo.
var fenceByRoot = regexp.MustCompile(`^fence by (\S+ as )*root\(uid 0\)$`)

// TestErrorsReachClient checks that a backend's error reaches the client with its text and the right exit code.
func TestErrorsReachClient(t *testing.T) {
	var backendErr error
	f := &fakeBackend{EventLog: events.NewEventLog(8), operate: func(ctx context.Context, _ control.Operation) (control.Answer, error) {
		return control.Answer{}, backendErr
	}}
	c := control.NewClient(startServer(t, f, Options{PeerOf: peerWithUID(0)}))
	for _, tc := range []struct {
		give error
		exit int
		text string
	}{
		{control.Refused("REFUSED_OWNED", "it is owned", "wait"), control.ExitRefused, "it is owned; wait"},
		{fmt.Errorf("wrapped: %w", control.Unavailable("NO_QUORUM", "no quorum", "")), control.ExitUnavailable, "no quorum"},
		{control.Usage("bad name %q", "x"), control.ExitUsage, `bad name "x"`},
		{errors.New("disk on fire"), control.ExitDegraded, "disk on fire"},
		{context.DeadlineExceeded, control.ExitUnavailable, "may still take effect"},
	} {
		backendErr = tc.give
		_, err := c.Operate(context.Background(), control.Operation{Kind: "fence", Node: "n"})
		if control.ExitCode(err) != tc.exit || !strings.Contains(err.Error(), tc.text) {
			t.Errorf("%v reached the client as %v, exit %d", tc.give, err, control.ExitCode(err))
		}
	}
}

func TestPanicReachesClient(t *testing.T) {
	f := &fakeBackend{EventLog: events.NewEventLog(8), status: func(context.Context) (control.Status, error) { panic("boom") }}
	c := control.NewClient(startServer(t, f, Options{PeerOf: peerWithUID(0)}))
	if _, err := c.Status(t.Context()); control.ExitCode(err) != control.ExitDegraded || !strings.Contains(err.Error(), "a bug in picket") {
		t.Errorf("got %v, exit %d", err, control.ExitCode(err))
	}
}

// TestOnlyRootMayOperate checks that every peer may read and that only root may run operations, first with fake
// credentials and then with those of the test process.
func TestOnlyRootMayOperate(t *testing.T) {
	ctx := context.Background()
	for _, p := range []Peer{{UID: 1000, Known: true}, {UID: overflowUID, Known: true}, {}} {
		c := control.NewClient(startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{PeerOf: func(net.Conn) Peer { return p }}))
		if _, err := c.Status(ctx); err != nil {
			t.Errorf("peer %v could not read the status: %v", p, err)
		}
		if _, err := c.Operate(ctx, control.Operation{Kind: "fence", Node: "n"}); control.ExitCode(err) != control.ExitRefused || !strings.Contains(err.Error(), p.String()) {
			t.Errorf("%v: %v", p, err)
		}
	}
	c := control.NewClient(startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{}))
	a, err := c.Operate(ctx, control.Operation{Kind: "fence", Node: "n"})
	if os.Geteuid() == 0 && (err != nil || !fenceByRoot.MatchString(a.Text)) {
		t.Errorf("as root: %+v %v", a, err)
	}
	if os.Geteuid() != 0 && control.ExitCode(err) != control.ExitRefused {
		t.Errorf("as uid %d: %v", os.Geteuid(), err)
	}
}

// TestOperationCheck checks that Operation.Check rejects control characters and values beyond the limits.
func TestOperationCheck(t *testing.T) {
	ok := control.Operation{Kind: "fence-confirm", Node: "n", Confirm: "n", Reason: "cord pulled"}
	if err := ok.Check(); err != nil {
		t.Error(err)
	}
	for _, op := range []control.Operation{
		{Node: "n\nm"}, {Reason: "\x1b[2J"}, {Node: strings.Repeat("n", 300)}, {To: strings.Repeat("n", 300)},
		{Reason: strings.Repeat("r", 501)}, {For: -1}, {For: 400 * 24 * time.Hour}, {Text: strings.Repeat("x", 1<<20+1)},
	} {
		if err := op.Check(); err == nil || err.Class != control.ClassUsage {
			t.Errorf("%.80v: %v", op, err)
		}
	}
}

// TestBadRequests checks the HTTP status with which the server rejects malformed and oversized raw requests.
func TestBadRequests(t *testing.T) {
	t.Parallel()
	path := startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{PeerOf: peerWithUID(0), ReadTimeout: time.Minute})
	for _, c := range []struct{ req, want string }{
		{"GET /nothing HTTP/1.1\r\nHost: x\r\n\r\n", "404"},
		{"DELETE /v1/status HTTP/1.1\r\nHost: x\r\n\r\n", "404"},
		{"GET /v1/events?since=-1 HTTP/1.1\r\nHost: x\r\n\r\n", "400"},
		{rawPostRequest("{"), "400"}, {rawPostRequest(`{"kind":"fence","node":"n","extra":1}`), "400"}, {rawPostRequest(`{"kind":"fence","node":"n"}{}`), "400"},
		{rawPostRequest(`{"kind":"apply","text":"` + strings.Repeat("x", MaxBody) + `"}`), "400"},
		{"GET /" + strings.Repeat("x", 20<<10) + " HTTP/1.1\r\n\r\n", "431"},
		{"\x16\x03\x01\x02\x00\x01", "400"},
	} {
		conn, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = io.WriteString(conn, c.req); _ = conn.(*net.UnixConn).CloseWrite() }()
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute)) // guards against a hang; does not test speed
		line, _ := bufio.NewReader(conn).ReadString('\n')
		if !strings.Contains(line, c.want) {
			t.Errorf("%.60q answered %q, want %s", c.req, line, c.want)
		}
		conn.Close()
	}
}

func rawPostRequest(body string) string {
	return fmt.Sprintf("POST /v1/operate HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

// TestSlowRequestOutlivesReadTimeout checks that ReadTimeout does not cancel a request that has been read
// completely.
func TestSlowRequestOutlivesReadTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeBackend{
			EventLog: events.NewEventLog(8),
			operate: func(ctx context.Context, _ control.Operation) (control.Answer, error) {
				select {
				case <-ctx.Done():
					return control.Answer{}, ctx.Err()
				case <-time.After(400 * time.Millisecond):
					return control.Answer{Text: "done"}, nil
				}
			},
		}
		c := servePipes(t, f, Options{ReadTimeout: 100 * time.Millisecond}).client()
		if a, err := c.Operate(context.Background(), control.Operation{Kind: "fence", Node: "n"}); err != nil || a.Text != "done" {
			t.Errorf("%+v %v", a, err)
		}
	})
}

// TestRequestTimeout checks that a request fails when the backend exceeds RequestTimeout.
func TestRequestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeBackend{EventLog: events.NewEventLog(8), status: func(ctx context.Context) (control.Status, error) { <-ctx.Done(); return control.Status{}, ctx.Err() }}
		c := servePipes(t, f, Options{RequestTimeout: 50 * time.Millisecond}).client()
		if _, err := c.Status(context.Background()); control.ExitCode(err) != control.ExitUnavailable {
			t.Errorf("%v", err)
		}
	})
}

// TestEventsFollow checks that a stream reports discarded events as a gap, and that following outlasts
// ReadTimeout.
func TestEventsFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := events.NewEventLog(8)
		for i := range 20 {
			l.Append(control.Event{Kind: "node", Text: fmt.Sprint(i)})
		}
		c := servePipes(t, &fakeBackend{EventLog: l}, Options{ReadTimeout: 50 * time.Millisecond}).client()
		var got []control.Event
		if err := c.Events(context.Background(), 0, false, func(e control.Event) error { got = append(got, e); return nil }); err != nil {
			t.Fatal(err)
		}
		if len(got) != 9 || got[0].Kind != "gap" || got[1].Seq != 13 || got[8].Seq != 20 {
			t.Errorf("got %+v", got)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		// The first event exists before the client connects. Each of the other two arrives after more than
		// ReadTimeout.
		enough := errors.New("enough")
		n := 0
		err := c.Events(ctx, 19, true, func(e control.Event) error {
			if n++; n == 3 {
				return enough
			}
			time.AfterFunc(150*time.Millisecond, func() { l.Append(control.Event{Kind: "node"}) })
			return nil
		})
		if !errors.Is(err, enough) || n != 3 {
			t.Errorf("followed %d events: %v", n, err)
		}
	})
}

// TestSlowReader checks that a client that stops reading is disconnected, and that Append never waits for it.
func TestSlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writeTimeout = 100 * time.Millisecond
		l := events.NewEventLog(64)
		conn := servePipes(t, &fakeBackend{EventLog: l}, Options{WriteTimeout: writeTimeout}).dial()
		defer conn.Close()
		if _, err := io.WriteString(conn, "GET /v1/events?follow=1 HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		line, _ := bufio.NewReader(conn).ReadString('\n')
		if !strings.Contains(line, "200") {
			t.Fatalf("answer %q", line)
		}
		began, big := time.Now(), strings.Repeat("x", 10_000)
		for range 128 {
			l.Append(control.Event{Kind: "node", Text: big})
			synctest.Wait()
		}
		if d := time.Since(began); d > 0 {
			t.Fatalf("Append took %v", d)
		}
		time.Sleep(writeTimeout)
		synctest.Wait()
		if _, err := conn.Write([]byte(" ")); err == nil {
			t.Fatal("a client that stopped reading is still connected after the write timeout")
		}
	})
}

// TestTooManyFollowers checks that a stream beyond MaxFollowers is rejected while other requests still succeed.
func TestTooManyFollowers(t *testing.T) {
	path := startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{})
	var conns []net.Conn
	defer func() {
		for _, c := range conns {
			c.Close()
		}
	}()
	for range MaxFollowers {
		conn, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
		_, _ = io.WriteString(conn, "GET /v1/events?follow=1 HTTP/1.1\r\nHost: x\r\n\r\n")
		if line, _ := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "200") {
			t.Fatalf("answer %q", line)
		}
	}
	c := control.NewClient(path)
	if err := c.Events(context.Background(), 0, true, func(control.Event) error { return nil }); control.ExitCode(err) != control.ExitUnavailable {
		t.Errorf("event stream above the limit: got error %v, want ExitUnavailable", err)
	}
	if _, err := c.Status(context.Background()); err != nil {
		t.Errorf("Status failed while the event streams were at their limit: %v", err)
	}
}

// TestEventLogConcurrent checks that concurrent readers receive every event of concurrent writers in order.
func TestEventLogConcurrent(t *testing.T) {
	l := events.NewEventLog(1 << 16)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	const writers, each, readers = 4, 500, 4
	var wg sync.WaitGroup
	for range readers {
		wg.Add(1)
		go func() {
			defer wg.Done()
			want, enough := uint64(1), errors.New("enough")
			err := l.Events(ctx, 0, true, func(e control.Event) error {
				if e.Seq != want {
					return fmt.Errorf("seq %d after %d", e.Seq, want-1)
				}
				if want++; want > writers*each {
					return enough
				}
				return nil
			})
			if !errors.Is(err, enough) {
				t.Error(err)
			}
		}()
	}
	for range writers {
		wg.Add(1)
		go func() {
			defer wg.Done()
			for range each {
				l.Append(control.Event{Kind: "node"})
			}
		}()
	}
	wg.Wait()
	// A reader that falls behind the ring while it is reading gets an error.
	small := events.NewEventLog(4)
	small.Append(control.Event{})
	err := small.Events(ctx, 0, true, func(e control.Event) error {
		for range 10 {
			small.Append(control.Event{})
		}
		return nil
	})
	if !errors.Is(err, control.ErrSlowClient) {
		t.Errorf("slow event reader: got error %v, want ErrSlowClient", err)
	}
}

// TestListen checks that Listen replaces only a stale socket, sets the mode, warns once about a missing group
// and leaves no files behind.
func TestListen(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, []byte("precious"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := Listen(file, "root", discardLogger()); err == nil || !strings.Contains(err.Error(), "not a socket") {
		t.Errorf("Listen on a regular file: got error %v, want \"not a socket\"", err)
	}
	link := filepath.Join(dir, "link")
	if err := os.Symlink(file, link); err != nil {
		t.Fatal(err)
	}
	if _, err := Listen(link, "root", discardLogger()); err == nil {
		t.Error("Listen replaced a symbolic link")
	}
	if b, _ := os.ReadFile(file); string(b) != "precious" {
		t.Error("Listen modified the regular file")
	}
	if _, err := Listen(filepath.Join(dir, strings.Repeat("x", 120)), "root", discardLogger()); err == nil {
		t.Error("Listen accepted a path that is too long")
	}

	path := filepath.Join(dir, "run", "p.sock")
	ln, err := Listen(path, "root", discardLogger())
	if err != nil {
		t.Fatal(err)
	}
	if fi, err := os.Lstat(path); err != nil || fi.Mode().Perm() != 0o660 {
		t.Errorf("mode %v %v", fi.Mode(), err)
	}
	if _, err := Listen(path, "root", discardLogger()); err == nil || !strings.Contains(err.Error(), "another picket daemon") {
		t.Errorf("twice: %v", err)
	}
	// Close the socket without removing it, as happens when a daemon is killed.
	if err := ln.(*socketListener).UnixListener.Close(); err != nil {
		t.Fatal(err)
	}
	var buf bytes.Buffer
	ln, err = Listen(path, "no-such-group-here", slog.New(slog.NewTextHandler(&buf, nil)))
	if err != nil {
		t.Fatalf("Listen on a stale socket failed: %v", err)
	}
	if strings.Count(buf.String(), "level=WARN") != 1 || !strings.Contains(buf.String(), "groupadd") {
		t.Errorf("want one warning about the missing group: %q", buf.String())
	}
	if es, _ := os.ReadDir(filepath.Dir(path)); len(es) != 1 {
		t.Errorf("Listen left extra files behind: %v", es)
	}
	ln.Close()
	if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
		t.Error("Close did not remove the socket")
	}
}

// TestNoDaemon checks the error that a client returns if the socket does not exist.
func TestNoDaemon(t *testing.T) {
	path := filepath.Join(t.TempDir(), "no.sock")
	_, err := control.NewClient(path).Status(context.Background())
	if control.ExitCode(err) != control.ExitUnavailable || !strings.Contains(err.Error(), "the daemon is not running on this node") || !strings.Contains(err.Error(), "systemctl start picket") {
		t.Errorf("%v", err)
	}
}

// TestAdviceOutsideCluster checks that a machine that waits for its bootstrap is not advised to run picket init.
func TestAdviceOutsideCluster(t *testing.T) {
	dir := t.TempDir()
	nodeFile := filepath.Join(dir, "node.yaml")
	c := control.NewClient(filepath.Join(dir, "no.sock")).WithNodeConfigPath(nodeFile)
	var e *control.Error
	if _, err := c.Status(t.Context()); !errors.As(err, &e) || e.Action != control.NoNodeRemedy {
		t.Errorf("without a bootstrap configuration: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "bootstrap.yaml"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Status(t.Context()); !errors.As(err, &e) || e.Action != control.BootstrapRemedy {
		t.Errorf("with a bootstrap configuration: %v", err)
	}
}

// TestDaemonDiesMidRequest checks that an interrupted read is ClassUnavailable and an interrupted operation is
// ClassUnknown.
func TestDaemonDiesMidRequest(t *testing.T) {
	f := &fakeBackend{
		EventLog: events.NewEventLog(8),
		status:   func(context.Context) (control.Status, error) { panic(http.ErrAbortHandler) },
		operate:  func(context.Context, control.Operation) (control.Answer, error) { panic(http.ErrAbortHandler) },
	}
	c := control.NewClient(startServer(t, f, Options{PeerOf: peerWithUID(0)}))
	var e *control.Error
	if _, err := c.Status(context.Background()); !errors.As(err, &e) || e.Class != control.ClassUnavailable {
		t.Errorf("status: %v", err)
	}
	if _, err := c.Operate(context.Background(), control.Operation{Kind: "fence", Node: "n"}); !errors.As(err, &e) || e.Class != control.ClassUnknown {
		t.Errorf("operate: %v", err)
	}
}

// TestStatusFields checks that the JSON fields of Status keep their names. Fields may be added but never
// removed.
func TestStatusFields(t *testing.T) {
	tick := int64(1)
	b, err := json.Marshal(control.Status{
		Conditions: []control.Condition{{}},
		Groups:     []control.GroupStatus{{Resources: []control.ResourceStatus{{}}}},
		Nodes: []control.NodeStatus{{
			Links:     []control.LinkStatus{{}},
			Ping:      &control.PingStatus{},
			Watchdog:  &control.WatchdogStatus{BoundS: 1, BoundSum: "x", MeasuredS: 1, Drilled: time.Unix(1, 0)},
			TickAgeMS: &tick,
			Fence:     []control.FenceStatus{{Checked: time.Unix(1, 0)}},
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range strings.Fields(`cluster node leader term index quorum voters reachable ok state conditions code text action subject
		nodes name role mode incarnation boot_id links peer interface age_ms ping total watchdog device identity timeout_s armed admissible
		bound_s bound_sum doubts longest_s measured_s held drilled
		fence level checked groups wanted owner epoch reason resources id kind as_of source revision`) {
		if !bytes.Contains(b, []byte(`"`+name+`":`)) {
			t.Errorf("status has no field %q", name)
		}
	}
}
