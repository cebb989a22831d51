// Package pager runs real Prometheus and Alertmanager servers on the loopback interface, configured with the
// files in packaging/monitoring.
package pager

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// Files locates the shipped monitoring configuration and describes how to adapt it for a test.
type Files struct {
	// Dir is the path of packaging/monitoring.
	Dir string
	// Durations maps durations in the files that are too long for a test to shorter ones. A key such as "for:
	// 1h" matches only the pending period of alerts, whereas "1h" matches every occurrence.
	Durations map[string]string
	// FindPort returns a free port for a server to listen on.
	FindPort func(testing.TB) uint16
}

var durationPattern = regexp.MustCompile(`(for: )?\b[0-9]+[smh]\b`)

// copyWithReplacements writes a temporary copy of the named file and returns its path. It applies f.Durations
// and then the old and new strings in pairs. The test fails if an old string does not occur.
func (f Files) copyWithReplacements(t testing.TB, name string, pairs ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(f.Dir, name))
	if err != nil {
		t.Fatal(err)
	}
	text := durationPattern.ReplaceAllStringFunc(string(b), func(d string) string {
		if short, ok := f.Durations[d]; ok {
			return short
		}
		if long, wait := strings.CutPrefix(d, "for: "); wait && f.Durations[long] != "" {
			return "for: " + f.Durations[long]
		}
		return d
	})
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(text, pairs[i]) {
			t.Fatalf("%s does not say %q", name, pairs[i])
		}
	}
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(strings.NewReplacer(pairs...).Replace(text)), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// SkipUnlessInstalled skips the test if any of the programs is missing. The message assumes that the Debian
// package has the same name as the program.
func SkipUnlessInstalled(t testing.TB, programs ...string) {
	t.Helper()
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			t.Skipf("needs %s: apt-get install %[1]s", p)
		}
	}
}

// startServer runs a program until the test ends and returns its address as soon as it is ready.
func (f Files) startServer(t testing.TB, program string, args ...string) string {
	t.Helper()
	SkipUnlessInstalled(t, program)
	addr := fmt.Sprintf("127.0.0.1:%d", f.FindPort(t))
	cmd := exec.Command(program, append(args, "--web.listen-address="+addr, "--log.level=warn")...)
	log := &strings.Builder{}
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", program, log)
		}
	})
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if r, err := http.Get("http://" + addr + "/-/ready"); err == nil {
			if r.Body.Close(); r.StatusCode == http.StatusOK {
				return addr
			}
		}
	}
	t.Fatalf("%s does not get ready", program)
	return ""
}

// StartPrometheus starts a Prometheus server that scrapes up to three nodes at the given addresses, and returns
// its address. If alertmanager is empty, the server sends no alerts.
func StartPrometheus(t testing.TB, f Files, nodes []string, alertmanager string) string {
	t.Helper()
	if alertmanager != "" {
		alertmanager = `"` + alertmanager + `"`
	}
	pairs := []string{
		"/usr/share/picket/monitoring/picket.rules.yml", f.copyWithReplacements(t, "picket.rules.yml"),
		`"localhost:9093"`, alertmanager,
	}
	for i, a := range nodes {
		pairs = append(pairs, fmt.Sprintf(`"192.168.60.1%d:6941"`, i+1), `"`+a+`"`)
	}
	return f.startServer(t, "prometheus", "--config.file="+f.copyWithReplacements(t, "prometheus.yml", pairs...), "--storage.tsdb.path="+t.TempDir())
}

// StartAlertmanager starts a standalone Alertmanager and returns its address. The Alertmanager sends its mail
// to a listener that relay serves in a new goroutine.
func StartAlertmanager(t testing.TB, f Files, relay func(net.Listener)) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	go relay(ln)
	return f.startServer(t, "prometheus-alertmanager", "--config.file="+f.copyWithReplacements(t, "alertmanager.yml", "localhost:25", ln.Addr().String()),
		"--storage.path="+t.TempDir(), "--cluster.listen-address=")
}

// Subjects formats each message as "recipient: subject", omitting the recipient's domain.
func Subjects[L interface{ Header(string) string }](messages []L) []string {
	var out []string
	for _, l := range messages {
		to, _, _ := strings.Cut(l.Header("To"), "@")
		out = append(out, to+": "+l.Header("Subject"))
	}
	return out
}
