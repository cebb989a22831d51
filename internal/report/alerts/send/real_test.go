//go:build integration

package send

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/hooksim"
	"github.com/picket-ha/picket/integration/wait"
)

// startReceiver runs a real receiver on the loopback interface until the test ends, and returns its URL. It
// skips the test if the program is not installed.
func startReceiver(t *testing.T, program, ready string, args func(at, dir string) []string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		t.Skipf("%s is not installed: %v", program, err)
	}
	at := fmt.Sprintf("127.0.0.1:%d", freeport.Find(t))
	cmd := exec.CommandContext(t.Context(), path, args(at, t.TempDir())...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // The process is killed, so Wait returns an error.
	wait.Until(t, time.Minute, program+" answers", func() bool { return getJSON("http://"+at+ready, new(any)) == nil })
	return "http://" + at
}

func getJSON(url string, into any) error {
	res, err := http.Get(url)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	return json.NewDecoder(res.Body).Decode(into)
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestRealAlertmanager checks that Alertmanager notifies its own receiver of one alert and of that alert's
// resolution, even if the node's clock is ahead. Its resolve_timeout must not resolve the alert.
func TestRealAlertmanager(t *testing.T) {
	t.Parallel()
	for _, lasted := range []time.Duration{0, time.Minute} { // The end of a short alert is dated before its start.
		t.Run(lasted.String(), func(t *testing.T) { realAlertmanager(t, lasted) })
	}
}

func realAlertmanager(t *testing.T, lasted time.Duration) {
	type alert struct {
		Status, Fingerprint, GeneratorURL string
		Annotations                       map[string]string
	}
	var mu sync.Mutex
	var got []alert
	pager := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m struct{ Alerts []alert }
		if json.NewDecoder(r.Body).Decode(&m) == nil {
			mu.Lock()
			defer mu.Unlock()
			got = append(got, m.Alerts...)
		}
	}))
	t.Cleanup(pager.Close)
	at := startReceiver(t, "prometheus-alertmanager", hooksim.Alertmanager, func(at, dir string) []string {
		conf := fmt.Sprintf("global: {resolve_timeout: 1ms}\nroute: {receiver: p, group_wait: 10ms, group_interval: 100ms}\n"+
			"receivers: [{name: p, webhook_configs: [{url: %q}]}]\n", pager.URL)
		return []string{"--config.file", writeFile(t, filepath.Join(dir, "conf.yml"), conf), "--storage.path", dir,
			"--web.listen-address", at, "--cluster.listen-address="}
	})
	ahead := func() time.Time { return time.Now().Add(20 * time.Second) }
	s, target := &Sender{Now: ahead, Page: webUIURL}, webhookTarget(t, state.HookAlertmanager, at+hooksim.Alertmanager)
	begin, _ := firingAndResolved(target, time.Now().Add(-lasted), state.MaxAlertItems, markupText)
	_, end := firingAndResolved(target, ahead(), state.MaxAlertItems, markupText)
	waitForAlerts := func(n int) {
		t.Helper()
		wait.Until(t, time.Minute, "Alertmanager tells its receiver", func() bool { mu.Lock(); defer mu.Unlock(); return len(got) >= n })
	}
	if err := s.Send(t.Context(), target, begin); err != nil {
		t.Fatal(err)
	}
	waitForAlerts(1)
	if err := s.Send(t.Context(), target, end); err != nil {
		t.Fatal(err)
	}
	waitForAlerts(2)
	mu.Lock()
	defer mu.Unlock()
	if len(got) != 2 || got[0].Status != "firing" || got[1].Status != "resolved" || got[0].Fingerprint != got[1].Fingerprint ||
		got[0].Annotations["summary"] != begin.Title() || got[0].GeneratorURL != webUIURL {
		t.Errorf("%+v", got)
	}
	var open []any
	if err := getJSON(at+hooksim.Alertmanager, &open); err != nil || len(open) != 0 {
		t.Errorf("Alertmanager still has open alerts: %v, error %v", open, err)
	}
	if err := s.Send(t.Context(), webhookTarget(t, "", at+hooksim.Alertmanager), begin); err == nil || !strings.Contains(err.Error(), "cannot unmarshal") {
		t.Errorf("sending picket's own JSON format to Alertmanager: got error %v, want \"cannot unmarshal\"", err)
	}
}

// TestRealNtfy checks that ntfy treats the longest message as a message rather than an attachment, and keeps
// its title verbatim.
func TestRealNtfy(t *testing.T) {
	t.Parallel()
	at := startReceiver(t, "ntfy", "/v1/health", func(at, dir string) []string {
		return []string{"serve", "--config", writeFile(t, filepath.Join(dir, "conf.yml"), "{}"), "--listen-http", at}
	})
	target := webhookTarget(t, state.HookNtfy, at+"/topic")
	l, _ := firingAndResolved(target, time.Now(), state.MaxAlertItems, markupText+strings.Repeat("ü", 200))
	if err := (&Sender{Now: time.Now, Page: webUIURL}).Send(t.Context(), target, l); err != nil {
		t.Fatal(err)
	}
	var got struct {
		Title, Message, Click string
		Priority              int
	}
	wait.Until(t, time.Minute, "ntfy has it", func() bool { return getJSON(at+"/topic/json?poll=1", &got) == nil })
	if got.Title != l.Title() || !strings.Contains(got.Message, markupText) || got.Click != webUIURL || got.Priority != 5 {
		t.Errorf("%+v", got)
	}
}
