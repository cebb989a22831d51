//go:build integration

package linear

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
)

// daemonCommand starts picket with /run/picket linked into the directory that the lab shares with the test, so
// that a client needs only a connection instead of a process. Like the rest of /run, the directory is empty
// after a boot.
var daemonCommand = []string{"sh", "-c", `d=` + netlab.NodeLabDir + `/shared/run-$(cat /proc/sys/kernel/hostname)
[ -L /run/picket ] || { rm -rf "$d" /run/picket && mkdir "$d" && ln -s "$d" /run/picket; } && exec picket daemon`}

// A socketClient sends requests to the control sockets of a lab's nodes.
type socketClient struct {
	shared *os.File // kept open because its path may be too long for a socket address
	http   http.Client
}

func newSocketClient(lab *netlab.Lab) (*socketClient, error) {
	dir, err := os.Open(filepath.Join(lab.Dir(), "shared"))
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		node, _, _ := net.SplitHostPort(addr)
		return new(net.Dialer).DialContext(ctx, "unix", fmt.Sprintf("/proc/self/fd/%d/run-%s/picket.sock", dir.Fd(), node))
	}
	// net/http automatically retries a request that fails on a reused connection, so connections are not
	// reused.
	return &socketClient{dir, http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}, err
}

// An apiError is an error response of the control API. An empty Class means success.
type apiError struct{ Class, Code, Text string }

// request sends one request to a node and decodes the response into out. It uses POST if body is not nil, and
// GET otherwise.
func (s *socketClient) request(ctx context.Context, timeout time.Duration, node, path string, body, out any) apiError {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	method, b := http.MethodGet, []byte(nil)
	if body != nil {
		method = http.MethodPost
		b, _ = json.Marshal(body) // cannot fail for strings and numbers
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+node+path, bytes.NewReader(b))
	if err != nil {
		return apiError{Class: "usage", Text: err.Error()}
	}
	resp, err := s.http.Do(req)
	if op := (*net.OpError)(nil); errors.As(err, &op) && op.Op == "dial" {
		return apiError{Class: "unavailable", Text: err.Error()}
	}
	if err == nil {
		defer resp.Body.Close()
		b, err = io.ReadAll(resp.Body)
	}
	if err != nil {
		return apiError{Class: "unknown", Text: err.Error()}
	}
	if resp.StatusCode == http.StatusOK && json.Unmarshal(b, out) == nil {
		return apiError{}
	}
	var e struct{ Error apiError }
	if json.Unmarshal(b, &e) != nil || e.Error.Class == "" {
		return apiError{Class: "unreadable", Text: string(b)}
	}
	return e.Error
}

// A status holds the fields of GET /v1/status that the test uses.
type status struct {
	Leader, Source string
	Term, Revision uint64
	Nodes          []struct{ Name, Mode string }
	Groups         []struct{ Name, Wanted string }
}

// readStatus returns a node's status, and reports whether the response claims to be current.
func (s *socketClient) readStatus(ctx context.Context, timeout time.Duration, node string) (st status, current bool) {
	f := s.request(ctx, timeout, node, "/v1/status", nil, &st)
	return st, f.Class == "" && st.Source == "leader"
}
