package follow

import (
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

func serveLeaderCheck(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/primary":
		_, _ = io.WriteString(w, `{"role": "master"}`)
	case "/moved":
		http.Redirect(w, r, "/primary", http.StatusTemporaryRedirect)
	case "/slow":
		<-r.Context().Done()
	default:
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// TestCheckResults checks the state and reason for each outcome of the leader check, and that the reason is the
// same when the check is repeated.
func TestCheckResults(t *testing.T) {
	plain, closed := httptest.NewServer(http.HandlerFunc(serveLeaderCheck)), httptest.NewServer(nil)
	defer plain.Close()
	secure := httptest.NewUnstartedServer(http.HandlerFunc(serveLeaderCheck))
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	closed.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		opt options
		is  state.CopyState
		why string
	}{
		{options{URL: plain.URL + "/primary"}, state.CopyReady, ""},
		{options{URL: plain.URL + "/primary", Expect: "master"}, state.CopyReady, ""},
		{options{URL: plain.URL + "/primary", Expect: "replica"}, state.CopyBusy, "does not contain 'replica'"},
		{options{URL: plain.URL + "/replica"}, state.CopyBusy, "503"},
		{options{URL: plain.URL + "/moved"}, state.CopyBusy, "307"},
		{options{URL: closed.URL}, state.CopyFailed, "connection refused"},
		{options{URL: secure.URL + "/primary", CA: ca}, state.CopyReady, ""},
		{options{URL: secure.URL + "/primary"}, state.CopyFailed, "unknown authority"},
		{options{URL: secure.URL + "/primary", CA: ca + ".none"}, state.CopyFailed, "cannot read the CA file"},
		{options{Path: "/etc/picket/scripts/not-installed"}, state.CopyFailed, "not installed"},
	} {
		f, v := &Follower{opt: c.opt}, resources.View{Config: state.ResourceConfig{MonitorTimeout: time.Minute}}
		got, again := f.Tend(t.Context(), v), f.Tend(t.Context(), v)
		if got.Is != c.is || !strings.Contains(got.Why, c.why) || again.Why != got.Why {
			t.Errorf("%+v: %+v, then %+v; want %s, %q", c.opt, got, again, c.is, c.why)
		}
	}
}

// TestCheckTimeouts checks that the previous result survives two timeouts, or only one if another node reports
// that it has the leader.
func TestCheckTimeouts(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(serveLeaderCheck))
	defer server.Close()
	for _, c := range []struct {
		mine, other state.CopyState
		want        string
	}{
		{state.CopyReady, state.CopyBusy, "ready ready failed"},
		{state.CopyReady, state.CopyReady, "ready failed failed"},
		{state.CopyBusy, state.CopyBusy, "busy busy failed"},
		{"", state.CopyBusy, "failed failed failed"},
	} {
		f := &Follower{opt: options{URL: server.URL + "/slow"}}
		v := resources.View{Self: "node1", Config: state.ResourceConfig{MonitorTimeout: 20 * time.Millisecond}, Nodes: []resources.Peer{
			{Name: "node1", Up: true, Copy: state.Copy{Is: c.mine}},
			{Name: "node2", Up: true, Copy: state.Copy{Is: c.other}},
		}}
		var got []string
		for range maxTimeouts {
			got = append(got, string(f.Tend(t.Context(), v).Is))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// A small responder may write its response as soon as it has accepted a connection.
func TestResponseBeforeRequest(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	written, dropped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(dropped)
		if c, err := l.Accept(); err == nil {
			defer c.Close()
			_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
			close(written)
			_, _ = io.Copy(io.Discard, c)
		}
	}()
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
		ConnectDone: func(string, string, error) { <-written },
		// Only http.Transport calls this hook. It then loses the race with the response every time.
		GotConn: func(httptrace.GotConnInfo) { <-dropped },
	})
	f := &Follower{opt: options{URL: "http://" + l.Addr().String()}}
	if notLeader, err := f.queryLeaderByURL(ctx); notLeader != "" || err != nil {
		t.Errorf("got %q, %v", notLeader, err)
	}
}
