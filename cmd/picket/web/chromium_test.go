//go:build integration && slow

package web

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// chromium is a real browser without a window. It is spoken to over two pipes, a JSON message and a zero byte at a time
// (--remote-debugging-pipe; https://chromedevtools.github.io/devtools-protocol/): no port, and no library of thousands
// of types for the ten commands that are used here.
type chromium struct {
	t  testing.TB
	in io.Writer

	mu     sync.Mutex
	id     int
	wait   map[int]chan message
	events []message
	gone   error
}

type message struct {
	ID      int             `json:"id,omitempty"`
	Session string          `json:"sessionId,omitempty"`
	Method  string          `json:"method,omitempty"`
	Params  json.RawMessage `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   *struct {
		Message string `json:"message"`
	} `json:"error,omitempty"`
}

// patience is for a machine on which everything else runs, too.
const patience = time.Minute

// startChromium starts one with a home of its own, a directory of the test; a machine without it skips the test.
func startChromium(t testing.TB, home string) *chromium {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("chromium is not installed (apt-get install chromium): the page is not tested in a browser")
	}
	theirIn, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	out, theirOut, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"--headless", "--remote-debugging-pipe", "--user-data-dir=" + filepath.Join(home, "profile"), "--no-first-run",
		"--disable-gpu", "--disable-dev-shm-usage", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--disable-extensions", "--disable-default-apps", "--hide-scrollbars", "--lang=en-GB", "--no-proxy-server",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 127.0.0.2, EXCLUDE localhost"}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // it has none for root, and shows our own page only
	}
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), "HOME="+home, "XDG_CONFIG_HOME="+home, "XDG_CACHE_HOME="+home)
	cmd.ExtraFiles = []*os.File{theirIn, theirOut}        // 3 and 4
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // its children end with it
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	theirIn.Close()
	theirOut.Close()
	c := &chromium{t: t, in: in, wait: map[int]chan message{}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.read(out)
	}()
	t.Cleanup(func() {
		in.Close()
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		out.Close()
		<-done
		wait.Until(t, patience, "the browser leaves its files alone", func() bool { return os.RemoveAll(home) == nil })
	})
	return c
}

func (c *chromium) read(out io.Reader) {
	r := bufio.NewReader(out)
	for {
		b, err := r.ReadBytes(0)
		var m message
		if err == nil {
			err = json.Unmarshal(b[:len(b)-1], &m)
		}
		c.mu.Lock()
		switch {
		case err != nil:
			c.gone = errors.Join(errors.New("the browser has ended"), err)
			for _, w := range c.wait {
				close(w)
			}
			c.wait = nil
			c.mu.Unlock()
			return
		case m.ID != 0 && c.wait[m.ID] != nil:
			c.wait[m.ID] <- m
			delete(c.wait, m.ID)
		case m.Method != "":
			c.events = append(c.events, m)
		}
		c.mu.Unlock()
	}
}

// call sends a command and waits for its answer.
func (c *chromium) call(session, method string, params any, into any) error {
	p, err := json.Marshal(params)
	if err != nil {
		return err
	}
	c.mu.Lock()
	if c.gone != nil {
		c.mu.Unlock()
		return c.gone
	}
	c.id++
	m := message{ID: c.id, Session: session, Method: method, Params: p}
	answer := make(chan message, 1)
	c.wait[m.ID] = answer
	b, _ := json.Marshal(m)
	_, err = c.in.Write(append(b, 0))
	c.mu.Unlock()
	if err != nil {
		return err
	}
	select {
	case a, ok := <-answer:
		switch {
		case !ok:
			return c.gone
		case a.Error != nil:
			return fmt.Errorf("%s: %s", method, a.Error.Message)
		case into != nil:
			return json.Unmarshal(a.Result, into)
		}
		return nil
	case <-time.After(patience):
		return fmt.Errorf("%s: no answer within %v", method, patience)
	}
}

// tab is one page in the browser.
type tab struct {
	*chromium
	session string
}

type with map[string]any

func (c *chromium) open(url string) *tab {
	c.t.Helper()
	var made struct {
		TargetID  string `json:"targetId"`
		SessionID string `json:"sessionId"`
	}
	c.must("", "Target.createTarget", with{"url": "about:blank"}, &made)
	c.must("", "Target.attachToTarget", with{"targetId": made.TargetID, "flatten": true}, &made)
	p := &tab{c, made.SessionID}
	for _, domain := range []string{"Page", "Runtime", "Network", "Log"} {
		p.do(domain+".enable", nil, nil)
	}
	p.do("Page.navigate", with{"url": url}, nil)
	return p
}

func (c *chromium) must(session, method string, params with, into any) {
	c.t.Helper()
	if params == nil {
		params = with{}
	}
	if err := c.call(session, method, params, into); err != nil {
		c.t.Fatal(err)
	}
}

func (p *tab) do(method string, params with, into any) {
	p.t.Helper()
	p.must(p.session, method, params, into)
}

// look makes the window that wide, in a light or dark scheme.
func (p *tab) look(width, height int, scheme string) {
	p.t.Helper()
	p.do("Emulation.setDeviceMetricsOverride", with{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
	p.do("Emulation.setEmulatedMedia", with{"features": []with{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// eval runs an expression in the page. into gets its value, which may be that of a promise.
func (p *tab) eval(js string, into any) error {
	var got struct {
		Result struct {
			Value json.RawMessage `json:"value"`
		} `json:"result"`
		Exception *struct {
			Text      string `json:"text"`
			Exception struct {
				Description string `json:"description"`
			} `json:"exception"`
		} `json:"exceptionDetails"`
	}
	err := p.call(p.session, "Runtime.evaluate", with{"expression": js, "awaitPromise": true, "returnByValue": true}, &got)
	switch {
	case err != nil:
		return err
	case got.Exception != nil:
		return fmt.Errorf("%s: %s %s", js, got.Exception.Text, got.Exception.Exception.Description)
	case into == nil:
		return nil
	}
	return json.Unmarshal(got.Result.Value, into)
}

// until waits for an expression to hold.
func (p *tab) until(what, js string) {
	p.t.Helper()
	var last error
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		var holds bool
		if last = p.eval("Boolean("+js+")", &holds); holds {
			return
		}
		if time.Since(began) > patience {
			var text string
			_ = p.eval("document.body.innerText", &text)
			p.t.Fatalf("not within %v: %s (%v); the page says:\n%s\n%s", patience, what, last, text, p.told())
		}
	}
}

// told are the errors and warnings of the page.
func (p *tab) told() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := ""
	for _, e := range p.events {
		if e.Session == p.session && (e.Method == "Runtime.exceptionThrown" || e.Method == "Log.entryAdded" || e.Method == "Runtime.consoleAPICalled") {
			out += string(e.Params) + "\n"
		}
	}
	return out
}

// shot writes a picture of the whole page into the directory PICKET_SHOTS, where there is one: to look at it.
func (p *tab) shot(name string) {
	p.t.Helper()
	if dir := os.Getenv("PICKET_SHOTS"); dir != "" {
		p.capture(filepath.Join(dir, name+".png"), with{})
	}
}

// capture writes a PNG image of the page. params are those of Page.captureScreenshot.
func (p *tab) capture(file string, params with) {
	p.t.Helper()
	var got struct {
		Data string `json:"data"`
	}
	params["captureBeyondViewport"] = true
	p.do("Page.captureScreenshot", params, &got)
	b, err := base64.StdEncoding.DecodeString(got.Data)
	if err == nil {
		err = os.WriteFile(file, b, 0o644)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}
