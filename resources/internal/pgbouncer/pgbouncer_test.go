package pgbouncer

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// fixture is an in-memory PgBouncer, and the node that uses it.
type fixture struct {
	t     *testing.T
	pool  *Pool
	guard *Guard

	mu        sync.Mutex
	paused    map[string]bool
	hung      bool   // PgBouncer answers nothing.
	busy      bool   // A transaction never ends.
	cleartext bool   // PgBouncer asks for the password itself.
	minimum   string // min_pool_size
	state     state.State
	events    []reason.Code
}

func run(t *testing.T, name string, body func(*fixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &fixture{t: t, paused: map[string]bool{"a": false, "b": false, "foreign": true}}
			o := options{Addresses: []string{"192.0.2.1:6432"}, Databases: []string{"a", "b"}, User: "picket",
				PasswordFile: filepath.Join(t.TempDir(), "password"), PauseTimeout: 5 * time.Second, MaxPause: 30 * time.Second, dial: f.dial}
			if err := os.WriteFile(o.PasswordFile, []byte("secret"), 0o600); err != nil {
				t.Fatal(err)
			}
			f.state.Nodes = []state.Node{{Name: "n2", Up: ids.Incarnation{Node: "n2", Boot: "b", Gen: 1}}}
			f.state.Config.Groups = []state.GroupConfig{{Name: "db", Nodes: []ids.Node{"n1", "n2"},
				Resources: []state.ResourceConfig{{Other: state.NewOther(state.PoolKind, o)}}}}
			tell := func(why reason.Reason) { f.locked(func() { f.events = append(f.events, why.Code) }) }
			f.pool = &Pool{options: o, node: kind.Node{Name: "n1", Tell: tell, Group: func() ids.Group { return "db" }}}
			defer f.pool.Close()
			f.guard = &Guard{Self: "n1", Tell: func(_ ids.Group, why reason.Reason) { tell(why) }, adjust: func(o *options) { o.dial = f.dial },
				State: func() (s state.State) { f.locked(func() { s = f.state }); return s }}
			go func() { _ = f.guard.Run(t.Context()) }()
			f.start()
			f.expectAfter(1500*time.Millisecond, false)
			body(f)
		})
	})
}

func (f *fixture) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fixture) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		b := pgproto3.NewBackend(server, server)
		m, err := b.ReceiveStartupMessage()
		if _, ok := m.(*pgproto3.SSLRequest); ok {
			_, _ = server.Write([]byte("N"))
			return
		}
		for ; err == nil; m, err = b.Receive() {
			f.locked(func() { f.answer(b, m) })
			_ = b.Flush()
		}
	}()
	return client, nil
}

func (f *fixture) answer(b *pgproto3.Backend, message pgproto3.FrontendMessage) {
	if f.hung {
		return
	}
	switch m := message.(type) {
	case *pgproto3.StartupMessage:
		if f.cleartext {
			b.Send(&pgproto3.AuthenticationCleartextPassword{})
			return
		}
		b.Send(&pgproto3.AuthenticationOk{})
	case *pgproto3.Query:
		verb, name, _ := strings.Cut(strings.ReplaceAll(m.String, `"`, ""), " ")
		switch {
		case name == "CONFIG":
			b.Send(&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{Name: []byte("key")}, {Name: []byte("value")}}})
			b.Send(&pgproto3.DataRow{Values: [][]byte{[]byte("admin_users"), []byte("root, picket")}})
		case verb == "SHOW":
			b.Send(&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{Name: []byte("name")}, {Name: []byte("paused")}, {Name: []byte("min_pool_size")}}})
			for name, paused := range f.paused {
				b.Send(&pgproto3.DataRow{Values: [][]byte{[]byte(name), []byte(map[bool]string{false: "0", true: "1"}[paused]), []byte(f.minimum)}})
			}
		case verb == "RESUME" && !f.paused[name]:
			b.Send(&pgproto3.ErrorResponse{Message: "not paused"})
		default:
			f.paused[name] = verb == "PAUSE"
			if f.busy && verb == "PAUSE" {
				return
			}
		}
	default:
		f.t.Errorf("PgBouncer received a %T", m)
	}
	b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
}

func (f *fixture) start() {
	began := time.Now()
	if err := f.pool.Start(f.t.Context(), 1, false); err != nil || time.Since(began) != 0 {
		f.t.Errorf("the start took %v: %v", time.Since(began), err)
	}
}

func (f *fixture) pause(stopTimeout, want time.Duration) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), stopTimeout)
	defer cancel()
	began := time.Now()
	f.pool.Pause(ctx)
	if time.Since(began) != want {
		f.t.Errorf("the pause took %v, want %v", time.Since(began), want)
	}
}

// expectAfter lets virtual time pass, and then checks the databases and the kinds of new events.
func (f *fixture) expectAfter(d time.Duration, paused bool, events ...reason.Code) {
	f.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	got := slices.Compact(f.events)
	if f.paused["a"] != paused || f.paused["b"] != paused || !f.paused["foreign"] || !slices.Equal(got, events) {
		f.t.Errorf("got %v and the events %v; want a and b paused: %t, and %v", f.paused, got, paused, events)
	}
	f.events = nil
}

func TestPause(t *testing.T) {
	run(t, "switchovers", func(f *fixture) {
		for range 3 {
			f.pause(time.Minute, 0)
			f.expectAfter(20*time.Second, true)
			f.start()
			f.expectAfter(0, false)
			time.Sleep(pollInterval)
		}
	})
	run(t, "min_pool_size", func(f *fixture) {
		for _, minimum := range []string{"5", "0"} {
			f.locked(func() {
				f.minimum, f.state.Groups = minimum, []state.Group{{Name: "db", Owner: ids.Incarnation{Node: "n1"}}}
			})
			f.expectAfter(pollInterval, false)
			if got := f.guard.Conditions(); (len(got) == 1 && got[0].Code == reason.PoolHasMinimum) != (minimum != "0") {
				f.t.Errorf("with %s, got the conditions %v", minimum, got)
			}
		}
	})
	run(t, "an unplanned stop", func(f *fixture) {
		_ = f.pool.Stop(f.t.Context())
		f.expectAfter(0, false)
	})
	run(t, "a long transaction", func(f *fixture) {
		f.locked(func() { f.busy = true })
		f.pause(time.Minute, 5*time.Second)
		f.expectAfter(0, true, reason.PoolNotPaused)
		f.pause(3*time.Second, time.Second)
	})
	run(t, "an unverified server asks for the password", func(f *fixture) {
		f.locked(func() { f.cleartext = true })
		f.pause(time.Minute, 0)
		f.expectAfter(0, false, reason.PoolNotPaused)
	})
	run(t, "PgBouncer hangs, and pauses when it recovers", func(f *fixture) {
		f.locked(func() { f.hung = true })
		f.pause(time.Minute, requestTimeout)
		f.start()
		f.expectAfter(time.Minute, false, reason.PoolNotPaused)
		during := f.guard.Conditions()
		f.locked(func() { f.hung, f.paused["a"] = false, true })
		f.expectAfter(requestTimeout+pollInterval, false, reason.PoolResumed)
		if after := f.guard.Conditions(); len(during) != 1 || len(after) != 0 {
			f.t.Errorf("got the conditions %v and then %v; want one and then none", during, after)
		}
	})
}

func TestNeverLeftPaused(t *testing.T) {
	run(t, "no start follows", func(f *fixture) {
		f.pause(time.Minute, 0)
		f.expectAfter(30*time.Second, true)
		f.expectAfter(pollInterval, false, reason.PoolResumed)
	})
	run(t, "max_pause is shorter than the time between two polls", func(f *fixture) {
		o := f.pool.options
		o.MaxPause = pollInterval - time.Millisecond
		f.locked(func() {
			f.state.Config.Groups = []state.GroupConfig{{Name: "db", Nodes: []ids.Node{"n1"},
				Resources: []state.ResourceConfig{{Other: state.NewOther(state.PoolKind, o)}}}}
		})
		f.pause(time.Minute, 0)
		f.expectAfter(5*pollInterval, false, reason.PoolResumed)
	})
	run(t, "the resource is removed", func(f *fixture) {
		f.pause(time.Minute, 0)
		f.locked(func() { f.state = state.State{} })
		f.expectAfter(time.Minute, false, reason.PoolResumed)
		f.locked(func() { f.paused["a"], f.paused["b"] = true, true }) // The pool is the operator's again.
		f.expectAfter(time.Minute, true)
	})
	run(t, "the last node shuts down", func(f *fixture) {
		f.pause(time.Minute, 0)
		f.guard.ResumeUnwatched(f.t.Context(), nil)
		f.expectAfter(0, true)
		f.guard.ResumeUnwatched(f.t.Context(), []ids.Node{"n2"})
		f.expectAfter(0, false)
	})
	run(t, "another node is faster", func(f *fixture) {
		f.pause(time.Minute, 0)
		c := console{options: f.pool.options, address: f.pool.Addresses[0]}
		defer c.close()
		resumed, err := c.resume(f.t.Context(), func(string, bool) bool { f.locked(func() { f.paused["a"] = false }); return true })
		if err != nil || !slices.Equal(resumed, []string{"b"}) {
			f.t.Errorf("resumed %v (%v), want b", resumed, err)
		}
	})
}

func TestParseAddress(t *testing.T) {
	for s, want := range map[string]string{
		"192.0.2.1": "192.0.2.1:6432", "Pool.example.org:05432": "pool.example.org:5432", "fd00:0::1": "[fd00::1]:6432", "[fd00::1]:1": "[fd00::1]:1",
		"": "", "localhost": "", "127.0.0.1:6432": "", "::": "", "/run/postgresql": "", "pool:0": "", "pool:70000": "", "192.0.2.300": "", "a:b@pool": "",
	} {
		if got, err := parseAddress(s); got != want || (err != nil) != (want == "") {
			t.Errorf("parseAddress(%q) = %q, %v; want %q", s, got, err, want)
		}
	}
}

func FuzzResponse(f *testing.F) {
	f.Add([]byte("D\x00\x00\x00\x0b\x00\x01\x00\x00\x00\x01aZ\x00\x00\x00\x05I"))
	f.Fuzz(func(_ *testing.T, b []byte) {
		from := pgproto3.NewFrontend(bytes.NewReader(b), io.Discard)
		from.SetMaxBodyLen(maxMessageBytes)
		_ = readResponse(from, func(map[string]string) {})
	})
}
