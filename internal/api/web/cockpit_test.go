//go:build integration && slow

package web

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/internal/api/server"
)

const cockpitWS = "/usr/lib/cockpit/cockpit-ws"

// installCockpitPackage installs the Cockpit package in dir as "make install" does, but with a different path
// for the control socket.
func installCockpitPackage(t testing.TB, dir, socket string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, pattern := range []string{"page/*.js", "page/*.css", "page/cockpit/*"} {
		list, _ := filepath.Glob(pattern)
		for _, f := range list {
			b, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			b = bytes.ReplaceAll(b, []byte("/run/picket/picket.sock"), []byte(socket))
			if err := os.WriteFile(filepath.Join(dir, filepath.Base(f)), b, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// Operate executes the operations that the buttons of the Cockpit page send. It refuses those for the group db.
func (s *fakeCluster) Operate(_ context.Context, op control.Operation) (control.Answer, error) {
	if op.Group == "db" {
		return control.Answer{}, control.Refused("REFUSED", "db is not to be touched", "ask its owner")
	}
	s.update(func(x *control.Status) {
		for i := range x.Groups {
			if g := &x.Groups[i]; g.Name == op.Group {
				g.Owner = op.To
			}
		}
	}, op.Kind+" by "+op.Operator)
	return control.Answer{Text: op.Group + " moves to " + op.To}, nil
}

func (s *fakeCluster) Check(control.Operation) *control.Error { return nil }

func (s *fakeCluster) ForOperators(string) bool { return false }

// TestCockpit loads the page in a real Cockpit, whose own bridge connects to the control socket, and checks
// that its buttons move a group.
func TestCockpit(t *testing.T) {
	if _, err := os.Stat(cockpitWS); err != nil {
		t.Skip("Cockpit is not installed (apt-get install cockpit-ws cockpit-bridge): its page is not tested")
	}
	home := t.TempDir()
	run, err := os.MkdirTemp("", "pkt-") // The path must be short, because a socket path is limited to 107 bytes.
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(run)
	socket := filepath.Join(run, "p.sock")
	installCockpitPackage(t, filepath.Join(home, "cockpit", "picket"), socket)
	s := healthyCluster(3, 3)
	ln, err := server.Listen(socket, "root", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	srv := server.NewServer(s, slog.New(slog.DiscardHandler), server.Options{PeerOf: func(net.Conn) server.Peer { return server.Peer{Known: true} }})
	served := make(chan error, 1)
	go func() { served <- srv.Serve(ln) }()
	defer func() {
		if err := errors.Join(srv.Close(wait.Context(t, browserTimeout)), <-served); err != nil {
			t.Error(err)
		}
	}()

	port := freeport.Find(t)
	var output bytes.Buffer
	cmd := exec.Command(cockpitWS, "--no-tls", "--address=127.0.0.1", fmt.Sprint("--port=", port), "--local-session=cockpit-bridge")
	cmd.Env = append(os.Environ(), "XDG_DATA_HOME="+home, "XDG_CONFIG_HOME="+home, "XDG_RUNTIME_DIR="+run, "HOME="+home)
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("Cockpit output: %s", &output)
		}
	}()
	address := fmt.Sprintf("http://127.0.0.1:%d/cockpit/@localhost/picket/index.html", port)
	wait.Until(t, browserTimeout, "Cockpit serves the page", func() bool {
		res, err := http.Get(address)
		if err != nil {
			return false
		}
		defer res.Body.Close()
		_, _ = io.Copy(io.Discard, res.Body)
		return res.StatusCode == http.StatusOK
	})
	c := startChromium(t, home)
	p := c.openExpanded(address)
	p.checkLayout("cockpit")
	press := func(in, name string) {
		t.Helper()
		p.waitFor(name+" can be pressed", `(() => { const b = [...document.querySelectorAll("`+in+` button")].find((b) => b.innerText === "`+name+`");
			b?.click(); return b })()`)
	}
	press("#groups .open", "Move") // The open row is db, which is listed first.
	p.saveScreenshot("cockpit-question")
	press("dialog", "Move")
	p.waitFor("a refusal is told in the daemon's words", `document.querySelector("dialog").innerText.includes("The operation was not performed. db is not to be touched; ask its owner")`)
	press("dialog", "Close")
	p.waitFor("another group is opened", `(() => { const all = document.querySelectorAll("#groups .toggle"); all[0].click(); all[2].click(); return true })()`)
	p.waitFor("only that group is open", `document.querySelector("#groups .open .toggle")?.innerText === "web"`)
	press("#groups .open", "Move")
	p.waitFor("a node is chosen", `(() => { const s = document.querySelector("dialog select"); s.value = "node3"; return s.value === "node3" })()`)
	press("dialog", "Move")
	p.waitFor("the answer is told", `document.querySelector("dialog").innerText.includes("web moves to node3")`)
	p.waitFor("the page shows it", `[...document.querySelectorAll("#groups .summary")].some((s) => s.cells[0].innerText === "web" && s.cells[2].innerText === "node3")`)
	p.waitFor("the event comes by itself", `document.querySelector(".events .row").innerText.includes("group-move by root")`)
}
