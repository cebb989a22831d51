//go:build integration && slow

package node

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/report/metrics"
)

// TestMetricsListener checks that the metrics listener in the node configuration is opened even if its port is
// in use at first. The listener must serve only one path, limit its connections, and disconnect slow clients.
func TestMetricsListener(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	m := tc.machines[0]
	tc.bootstrap("prod")
	m.crash()
	at := netip.MustParseAddrPort(fmt.Sprintf("127.0.0.1:%d", freeport.Find(t)))
	conf, err := config.ReadNode(m.paths.ConfigPath)
	if err != nil {
		t.Fatal(err)
	}
	conf.Metrics = at
	if err := conf.Write(m.paths.ConfigPath); err != nil {
		t.Fatal(err)
	}
	taken, err := net.Listen("tcp", at.String())
	if err != nil {
		t.Fatal(err)
	}
	m.start()
	fails := func() bool {
		s, err := m.client.Status(t.Context())
		return err == nil && slices.ContainsFunc(s.Conditions, func(c control.Condition) bool { return c.Code == string(reason.ListenerFails) })
	}
	wait.Until(t, time.Minute, "it runs without its port, and says so", fails)
	taken.Close()
	wait.Until(t, time.Minute, "the port is opened once it is free", func() bool { return !fails() })
	get := func(path string) (int, []byte) {
		c := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
		r, err := c.Get("http://" + at.String() + path)
		if err != nil {
			return 0, nil
		}
		defer r.Body.Close()
		text, _ := io.ReadAll(r.Body)
		return r.StatusCode, text
	}
	code, text := get("/metrics")
	if code != http.StatusOK {
		t.Fatalf("status %d: %s", code, text)
	}
	if v, ok := metricValue(parseMetrics(t, text), "picket_core_answers", ""); !ok || v != 1 {
		t.Errorf("picket_core_answers = %v (present: %v), want 1", v, ok)
	}
	if code, _ := get("/v1/status"); code != http.StatusNotFound {
		t.Errorf("GET /v1/status returned %d, want 404: the listener must serve only metrics", code)
	}
	var open []net.Conn
	for range metrics.MaxConns {
		c, err := net.Dial("tcp", at.String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		open = append(open, c)
	}
	_ = open[0].SetReadDeadline(time.Now().Add(waitTimeout))
	if _, err := open[0].Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("an idle connection was not closed: %v", err)
	}
	eventually(t, waitTimeout, "it answers again when the silent ones were cut off",
		func() bool { code, _ := get("/metrics"); return code == http.StatusOK })
	m.crash()
	if code, _ := get("/metrics"); code != 0 {
		t.Errorf("the metrics listener still responds after the node crashed: status %d", code)
	}
}
