package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestWeb checks that "picket web" serves the web UI with the permissions of the user who ran it, forwards the
// daemon's responses, including refusals and event streams, and exits on Ctrl-C.
func TestWeb(t *testing.T) {
	sock := filepath.Join(t.TempDir(), "p.sock")
	_, stop, err := startFakeDaemon(sock, control.StateOK)
	if err != nil {
		t.Fatal(err)
	}
	ctx, signal, _ := newInterruptContext(t)
	r, w := io.Pipe()
	var stderr bytes.Buffer
	code := make(chan int, 1)
	go func() {
		code <- Run(ctx, []string{"--socket", sock, "web"}, strings.NewReader(""), w, &stderr, testHooks())
	}()
	line, err := bufio.NewReader(r).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	address, token, _ := strings.Cut(strings.TrimSpace(line), "/#")
	get := func(path string, header map[string]string) *http.Response {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), "GET", address+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		for k, v := range header {
			req.Header.Set(k, v)
		}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { res.Body.Close() })
		return res
	}
	res := get("/login", map[string]string{"Authorization": "Bearer " + token})
	var got struct{ Half string }
	if err := json.NewDecoder(res.Body).Decode(&got); err != nil || len(res.Cookies()) != 1 {
		t.Fatalf("login: got status %s, error %v; want a JSON body and one cookie", res.Status, err)
	}
	in := map[string]string{"X-Picket": got.Half, "Cookie": res.Cookies()[0].Name + "=" + res.Cookies()[0].Value}
	var s control.Status
	if err := json.NewDecoder(get("/v1/status", in).Body).Decode(&s); err != nil || s.Cluster != "prod" {
		t.Errorf("got status for cluster %q, error %v; want prod", s.Cluster, err)
	}
	if b, _ := io.ReadAll(get("/v1/why?subject=nobody", in).Body); !bytes.Contains(b, []byte("neither a group nor a node")) {
		t.Errorf("unknown subject: got response %s, want \"neither a group nor a node\"", b)
	}
	events := bufio.NewScanner(get("/v1/events?follow=1", in).Body)
	if !events.Scan() || !strings.Contains(events.Text(), "PROVEN_OFF") {
		t.Errorf("the first event is %q: %v", events.Text(), events.Err())
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	if b, _ := io.ReadAll(get("/v1/status", in).Body); !bytes.Contains(b, []byte("the daemon is not running on this node")) {
		t.Errorf("without a daemon: got response %s, want \"the daemon is not running on this node\"", b)
	}
	signal(syscall.SIGINT)
	if c := <-code; c != 0 || !strings.Contains(stderr.String(), "ssh -L") {
		t.Errorf("got exit code %d, stderr %q; want 0 and a hint to use ssh -L", c, stderr.String())
	}
}
