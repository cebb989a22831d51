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

// chromium is a real headless browser. The tests control it through the DevTools protocol
// (https://chromedevtools.github.io/devtools-protocol/) over two pipes (--remote-debugging-pipe), where each
// JSON message ends with a zero byte. This needs no port, and avoids a library with thousands of types for the
// ten commands that the tests use.
type chromium struct {
	t  testing.TB
	in io.Writer

	mu      sync.Mutex
	lastID  int
	pending map[int]chan cdpMessage
	events  []cdpMessage
	exitErr error
}

// cdpMessage is a command, response or event of the Chrome DevTools Protocol (CDP).
type cdpMessage struct {
	ID      int             `json:"id,omitempty"`
	Session string          `json:"sessionId,omitempty"`
	Method  string          `json:"method,omitempty"`
	Params  json.RawMessage `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   *struct {
		Message string `json:"message"`
	} `json:"error,omitempty"`
}

// browserTimeout limits each wait in the browser tests. It is generous because the machine may be busy with
// other tests.
const browserTimeout = time.Minute

// startChromium starts a browser whose home is the given temporary directory. It skips the test if Chromium is
// not installed.
func startChromium(t testing.TB, home string) *chromium {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("chromium is not installed (apt-get install chromium): the web UI is not tested in a browser")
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
		// Chromium's sandbox does not support root, and the browser loads only picket's own page.
		args = append(args, "--no-sandbox")
	}
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), "HOME="+home, "XDG_CONFIG_HOME="+home, "XDG_CACHE_HOME="+home)
	cmd.ExtraFiles = []*os.File{theirIn, theirOut}        // file descriptors 3 and 4
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // The cleanup kills the whole process group.
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	theirIn.Close()
	theirOut.Close()
	c := &chromium{t: t, in: in, pending: map[int]chan cdpMessage{}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.readMessages(out)
	}()
	t.Cleanup(func() {
		in.Close()
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		out.Close()
		<-done
		wait.Until(t, browserTimeout, "the browser leaves its files alone", func() bool { return os.RemoveAll(home) == nil })
	})
	return c
}

func (c *chromium) readMessages(out io.Reader) {
	r := bufio.NewReader(out)
	for {
		b, err := r.ReadBytes(0)
		var m cdpMessage
		if err == nil {
			err = json.Unmarshal(b[:len(b)-1], &m)
		}
		c.mu.Lock()
		switch {
		case err != nil:
			c.exitErr = errors.Join(errors.New("the browser has ended"), err)
			for _, w := range c.pending {
				close(w)
			}
			c.pending = nil
			c.mu.Unlock()
			return
		case m.ID != 0 && c.pending[m.ID] != nil:
			c.pending[m.ID] <- m
			delete(c.pending, m.ID)
		case m.Method != "":
			c.events = append(c.events, m)
		}
		c.mu.Unlock()
	}
}

// call sends a DevTools command and waits for its response. It decodes the result into the value that into
// points to, unless into is nil.
func (c *chromium) call(session, method string, params any, into any) error {
	p, err := json.Marshal(params)
	if err != nil {
		return err
	}
	c.mu.Lock()
	if c.exitErr != nil {
		c.mu.Unlock()
		return c.exitErr
	}
	c.lastID++
	m := cdpMessage{ID: c.lastID, Session: session, Method: method, Params: p}
	answer := make(chan cdpMessage, 1)
	c.pending[m.ID] = answer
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
			return c.exitErr
		case a.Error != nil:
			return fmt.Errorf("%s: %s", method, a.Error.Message)
		case into != nil:
			return json.Unmarshal(a.Result, into)
		}
		return nil
	case <-time.After(browserTimeout):
		return fmt.Errorf("%s: no answer within %v", method, browserTimeout)
	}
}

// tab is one open page in the browser.
type tab struct {
	*chromium
	session string
}

// cdpParams holds the parameters of a DevTools command.
type cdpParams map[string]any

func (c *chromium) openTab(url string) *tab {
	c.t.Helper()
	var made struct {
		TargetID  string `json:"targetId"`
		SessionID string `json:"sessionId"`
	}
	c.mustCall("", "Target.createTarget", cdpParams{"url": "about:blank"}, &made)
	c.mustCall("", "Target.attachToTarget", cdpParams{"targetId": made.TargetID, "flatten": true}, &made)
	p := &tab{c, made.SessionID}
	for _, domain := range []string{"Page", "Runtime", "Network", "Log"} {
		p.send(domain+".enable", nil, nil)
	}
	p.send("Page.navigate", cdpParams{"url": url}, nil)
	return p
}

func (c *chromium) mustCall(session, method string, params cdpParams, into any) {
	c.t.Helper()
	if params == nil {
		params = cdpParams{}
	}
	if err := c.call(session, method, params, into); err != nil {
		c.t.Fatal(err)
	}
}

func (p *tab) send(method string, params cdpParams, into any) {
	p.t.Helper()
	p.mustCall(p.session, method, params, into)
}

// emulate sets the size of the window and its color scheme, which is "light" or "dark".
func (p *tab) emulate(width, height int, scheme string) {
	p.t.Helper()
	p.send("Emulation.setDeviceMetricsOverride", cdpParams{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
	p.send("Emulation.setEmulatedMedia", cdpParams{"features": []cdpParams{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// eval evaluates a JavaScript expression in the page and decodes its value, unless into is nil. If the value is
// a promise, eval waits for its result.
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
	err := p.call(p.session, "Runtime.evaluate", cdpParams{"expression": js, "awaitPromise": true, "returnByValue": true}, &got)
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

// waitFor waits until the expression js is truthy. what describes the condition in the failure message.
func (p *tab) waitFor(what, js string) {
	p.t.Helper()
	var last error
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		var holds bool
		if last = p.eval("Boolean("+js+")", &holds); holds {
			return
		}
		if time.Since(began) > browserTimeout {
			var text string
			_ = p.eval("document.body.innerText", &text)
			p.t.Fatalf("timed out after %v waiting for: %s (%v); page text:\n%s\n%s", browserTimeout, what, last, text, p.consoleMessages())
		}
	}
}

// consoleMessages returns the exceptions, log entries and console output of the page.
func (p *tab) consoleMessages() string {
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

// saveScreenshot saves an image of the whole page for manual inspection, if PICKET_SHOTS names a directory.
func (p *tab) saveScreenshot(name string) {
	p.t.Helper()
	if dir := os.Getenv("PICKET_SHOTS"); dir != "" {
		p.capture(filepath.Join(dir, name+".png"), cdpParams{})
	}
}

// capture writes a PNG image of the page. params are those of Page.captureScreenshot.
func (p *tab) capture(file string, params cdpParams) {
	p.t.Helper()
	var got struct {
		Data string `json:"data"`
	}
	params["captureBeyondViewport"] = true
	p.send("Page.captureScreenshot", params, &got)
	b, err := base64.StdEncoding.DecodeString(got.Data)
	if err == nil {
		err = os.WriteFile(file, b, 0o644)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}
