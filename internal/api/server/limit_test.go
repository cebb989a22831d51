package server

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/events"
)

// openConns opens n connections that send request and then stay idle until the test ends.
func openConns(t *testing.T, path string, n int, request string) {
	t.Helper()
	for range n {
		c, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_, _ = io.WriteString(c, request)
	}
}

// switchableUser attributes each connection to the user ID that is stored in it when the connection is
// accepted.
type switchableUser struct{ atomic.Uint32 }

func (u *switchableUser) peerOf(net.Conn) Peer { return Peer{UID: u.Load(), Known: true} }

// TestIdleConnectionsDoNotBlockOthers checks that connections that send nothing, or an incomplete request, do
// not lock out other users or even their own user.
func TestIdleConnectionsDoNotBlockOthers(t *testing.T) {
	t.Parallel()
	for _, request := range []string{"", "GET /v1/status HTTP/1.1\r\nHost: x\r\n", "POST /v1/operate HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{"} {
		u := &switchableUser{}
		path := startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{PeerOf: u.peerOf})
		for _, uid := range []uint32{0, 1001} {
			u.Store(uid)
			openConns(t, path, 2*MaxConns, request)
			for _, other := range []uint32{uid, 1002, 0} {
				u.Store(other)
				if _, err := control.NewClient(path).Status(context.Background()); err != nil {
					t.Errorf("with idle connections (%q) from uid %d, a status request from uid %d failed: %v", request, uid, other, err)
				}
			}
		}
	}
}

// TestManyUsers checks that the streams of many users lock out neither root nor an additional user.
func TestManyUsers(t *testing.T) {
	t.Parallel()
	u := &switchableUser{}
	path := startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{PeerOf: u.peerOf})
	for uid := range uint32(8) {
		u.Store(2000 + uid)
		openConns(t, path, MaxFollowers, "GET /v1/events?follow=1 HTTP/1.1\r\nHost: x\r\n\r\n")
	}
	for _, uid := range []uint32{0, 3000} {
		u.Store(uid)
		if _, err := control.NewClient(path).Status(context.Background()); err != nil {
			t.Errorf("uid %d: %v", uid, err)
		}
	}
}

// TestRequestLimitIsPerUser checks that a user with MaxRequests in progress is rejected immediately while
// another user is still served.
func TestRequestLimitIsPerUser(t *testing.T) {
	u, began, end := &switchableUser{}, make(chan struct{}, MaxRequests), make(chan struct{})
	defer close(end)
	b := &fakeBackend{
		EventLog: events.NewEventLog(8),
		status: func(context.Context) (control.Status, error) {
			began <- struct{}{}
			<-end
			return control.Status{}, nil
		},
	}
	u.Store(1001)
	path := startServer(t, b, Options{PeerOf: u.peerOf})
	openConns(t, path, MaxRequests, "GET /v1/status HTTP/1.1\r\nHost: x\r\n\r\n")
	for range MaxRequests {
		<-began
	}
	if _, err := control.NewClient(path).Why(context.Background(), "web"); control.ExitCode(err) != control.ExitUnavailable ||
		!strings.Contains(err.Error(), "32 requests in progress") {
		t.Errorf("request above the limit: got error %v, want ExitUnavailable with \"32 requests in progress\"", err)
	}
	u.Store(0)
	if _, err := control.NewClient(path).Why(context.Background(), "web"); err != nil {
		t.Errorf("root: %v", err)
	}
}

// TestFollowersDoNotBlockEventReads checks that a user with MaxFollowers streams can still read events without
// following them.
func TestFollowersDoNotBlockEventReads(t *testing.T) {
	path := startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{})
	for range MaxFollowers {
		c, err := net.Dial("unix", path)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, _ = io.WriteString(c, "GET /v1/events?follow=1 HTTP/1.1\r\nHost: x\r\n\r\n")
		if line, _ := bufio.NewReader(c).ReadString('\n'); !strings.Contains(line, "200") {
			t.Fatalf("answer %q", line)
		}
	}
	if err := control.NewClient(path).Events(context.Background(), 0, false, func(control.Event) error { return nil }); err != nil {
		t.Error(err)
	}
}

// TestLimit checks that a listener from Limit serves a new connection even though idle connections have reached
// the limit.
func TestLimit(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") }),
	}
	go func() { _ = srv.Serve(LimitConnections(ln, 4)) }()
	defer srv.Close()
	for range 10 {
		c, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	res, err := c.Get("http://" + ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
}

// TestREADMELimits checks that README.md states the limits that the code enforces.
func TestREADMELimits(t *testing.T) {
	b, err := os.ReadFile("../../../cmd/picket/control/README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, limits, _ := strings.Cut(strings.Join(strings.Fields(string(b)), " "), "## Limits")
	for _, want := range []string{
		fmt.Sprintf("Request body | %d MiB + %d KiB", MaxBody>>20, MaxBody>>10&1023),
		fmt.Sprintf("configuration of %d MiB", state.MaxConfigSource>>20),
		fmt.Sprintf("`reason` | %d bytes", control.MaxReason),
		fmt.Sprintf("name in a request | %d bytes", control.MaxSubject),
		fmt.Sprintf("requests per user | %d |", MaxRequests),
		fmt.Sprintf("`follow=1` per user | %d |", MaxFollowers),
		fmt.Sprintf("Connections per user | %d |", MaxConns),
		fmt.Sprintf("other than root | %d |", MaxOthers),
	} {
		if !strings.Contains(limits, want) {
			t.Errorf("README.md does not say %q", want)
		}
	}
	if err := (control.Operation{Kind: "fence", Node: "n", Reason: strings.Repeat("r", control.MaxReason)}).Check(); err != nil {
		t.Errorf("a reason of the maximum length was rejected: %v", err)
	}
	if err := (control.Operation{Kind: "fence", Node: "n", Reason: strings.Repeat("r", control.MaxReason+1)}).Check(); err == nil {
		t.Error("a reason beyond the limit was accepted")
	}
}
