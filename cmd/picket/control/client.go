package control

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"syscall"
	"time"
)

// maxResponseSize is the largest answer a client reads, in bytes.
const maxResponseSize = 16 << 20

// Client speaks to the daemon's control socket. It is safe for concurrent use.
type Client struct {
	path     string
	nodeFile string // "" where it is not known
	http     *http.Client
}

// NewClient makes a client of the socket at path. It does not connect yet.
func NewClient(path string) *Client {
	d := net.Dialer{Timeout: 3 * time.Second}
	return &Client{
		path: path,
		http: &http.Client{Transport: &http.Transport{
			DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return d.DialContext(ctx, "unix", path) },
			DisableKeepAlives: true,
		}},
	}
}

// OfNode returns a client that knows the node file. Where that is missing and nobody answers, it says that the machine
// is no node.
func (c *Client) OfNode(file string) *Client {
	return &Client{path: c.path, nodeFile: file, http: c.http}
}

// Status asks for GET /v1/status.
func (c *Client) Status(ctx context.Context) (s Status, err error) {
	return s, c.doJSON(ctx, "GET", "/v1/status", nil, &s)
}

// Why asks for GET /v1/why.
func (c *Client) Why(ctx context.Context, subject string) (e Explanation, err error) {
	return e, c.doJSON(ctx, "GET", "/v1/why?subject="+url.QueryEscape(subject), nil, &e)
}

// FenceHistory asks for GET /v1/fence-history.
func (c *Client) FenceHistory(ctx context.Context) (list []FenceRecord, err error) {
	return list, c.doJSON(ctx, "GET", "/v1/fence-history", nil, &list)
}

// Config asks for GET /v1/config; revision 0 is the one in force.
func (c *Client) Config(ctx context.Context, revision uint64) (t ConfigText, err error) {
	return t, c.doJSON(ctx, "GET", "/v1/config?revision="+strconv.FormatUint(revision, 10), nil, &t)
}

// ConfigHistory asks for GET /v1/config-history.
func (c *Client) ConfigHistory(ctx context.Context) (list []ConfigRevision, err error) {
	return list, c.doJSON(ctx, "GET", "/v1/config-history", nil, &list)
}

// Simulate asks for GET /v1/simulate.
func (c *Client) Simulate(ctx context.Context, q SimulateQuery) (f Forecast, err error) {
	if err := q.Check(); err != nil {
		return f, err
	}
	return f, c.doJSON(ctx, "GET", "/v1/simulate?"+url.Values{"lose": q.Lose, "proof": {q.Proof}}.Encode(), nil, &f)
}

// Shadow asks for GET /v1/shadow.
func (c *Client) Shadow(ctx context.Context) (s Shadow, err error) {
	return s, c.doJSON(ctx, "GET", "/v1/shadow", nil, &s)
}

// Local asks for GET /v1/local.
func (c *Client) Local(ctx context.Context) (l Local, err error) {
	return l, c.doJSON(ctx, "GET", "/v1/local", nil, &l)
}

// Metrics asks for GET /v1/metrics.
func (c *Client) Metrics(ctx context.Context) ([]byte, error) {
	return c.getRaw(ctx, "/v1/metrics")
}

// Operate posts an operation.
func (c *Client) Operate(ctx context.Context, op Operation) (a Answer, err error) {
	if err := op.Check(); err != nil {
		return a, err
	}
	return a, c.doJSON(ctx, "POST", "/v1/operate", op, &a)
}

// Events streams events to emit until the server ends, ctx ends or emit fails.
func (c *Client) Events(ctx context.Context, since uint64, follow bool, emit func(Event) error) error {
	path := "/v1/events?since=" + strconv.FormatUint(since, 10)
	if follow {
		path += "&follow=1"
	}
	res, err := c.do(ctx, "GET", path, nil)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	sc := bufio.NewScanner(res.Body)
	sc.Buffer(nil, 1<<20)
	for sc.Scan() {
		var e Event
		if err := json.Unmarshal(sc.Bytes(), &e); err != nil {
			return fmt.Errorf("cannot decode an event from the daemon: %w", err)
		}
		if err := emit(e); err != nil {
			return err
		}
	}
	switch err := sc.Err(); {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return Unavailable("", "the daemon closed the event stream", "the daemon may be stopping, or this client read the events too slowly")
	}
	return nil
}

func (c *Client) doJSON(ctx context.Context, method, path string, body, out any) error {
	res, err := c.do(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	// Unknown fields are fine here: a newer daemon may say more.
	if err := json.NewDecoder(io.LimitReader(res.Body, maxResponseSize)).Decode(out); err != nil {
		return c.interruptedError(ctx, method, err)
	}
	return nil
}

// interruptedError describes a connection that ended in the middle of a request.
func (c *Client) interruptedError(ctx context.Context, method string, err error) error {
	if method == "GET" {
		return Unavailable("", fmt.Sprintf("the daemon did not respond: %v", preferContextError(ctx, err)),
			"check whether it is stopping: systemctl status picket")
	}
	return &Error{
		Class:  ClassUnknown,
		Text:   fmt.Sprintf("the daemon received the request but did not respond: %v", preferContextError(ctx, err)),
		Action: "the change may still take effect, so check 'picket status' before you retry",
	}
}

func preferContextError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// do sends a request and returns an answer of status 200, or the error the daemon gave.
func (c *Client) do(ctx context.Context, method, path string, body any) (*http.Response, error) {
	var rd io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		rd = bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://picket"+path, rd)
	if err != nil {
		return nil, err
	}
	res, err := c.http.Do(req)
	if err != nil {
		if e := c.dialError(err); e != nil {
			return nil, e
		}
		return nil, c.interruptedError(ctx, method, err)
	}
	if res.StatusCode == http.StatusOK {
		return res, nil
	}
	defer res.Body.Close()
	var w wireError
	if err := json.NewDecoder(io.LimitReader(res.Body, 1<<20)).Decode(&w); err != nil || w.Error == nil {
		return nil, &Error{Class: ClassInternal, Text: fmt.Sprintf("the daemon returned %s with an unreadable response", res.Status)}
	}
	return nil, w.Error
}

// NoNodeRemedy is what to do on a machine that has picket and belongs to no cluster.
const NoNodeRemedy = "to create a cluster, run 'picket init' on the first machine, then run the 'picket join' command that it prints on the others"

// dialError says why there is no connection, or nil when there was one.
func (c *Client) dialError(err error) *Error {
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "dial" {
		return nil
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ENOTDIR):
		if why := readStartError(c.path); why != "" {
			return Unavailable("", "the daemon cannot start on this node: "+why, "fix the error; the start is retried automatically every few seconds")
		}
		if _, err := os.Stat(c.nodeFile); c.nodeFile != "" && errors.Is(err, fs.ErrNotExist) {
			return Unavailable("", "the daemon is not running, and this machine is not a cluster node (there is no "+c.nodeFile+")", NoNodeRemedy)
		}
		return Unavailable("", "the daemon is not running on this node (nothing is listening on "+c.path+")", "start it with: systemctl start picket")
	case errors.Is(err, fs.ErrPermission):
		return Refused("", "permission denied for the control socket "+c.path, "run the command as root or as a member of the socket's group, shown by: ls -l "+c.path)
	}
	return Unavailable("", fmt.Sprintf("cannot connect to the control socket %s: %v", c.path, op.Err), "check the daemon: systemctl status picket")
}

// Alerts asks for GET /v1/alerts.
func (c *Client) Alerts(ctx context.Context) (a Alerts, err error) {
	return a, c.doJSON(ctx, "GET", "/v1/alerts", nil, &a)
}

// Profile asks for GET /v1/profile; seconds are for kind cpu.
func (c *Client) Profile(ctx context.Context, kind string, seconds int) ([]byte, error) {
	path := "/v1/profile?kind=" + kind
	if kind == "cpu" {
		path += "&seconds=" + strconv.Itoa(seconds)
	}
	return c.getRaw(ctx, path)
}

// getRaw returns an answer that is not JSON.
func (c *Client) getRaw(ctx context.Context, path string) ([]byte, error) {
	res, err := c.do(ctx, "GET", path, nil)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	b, err := io.ReadAll(io.LimitReader(res.Body, maxResponseSize))
	if err != nil {
		return nil, fmt.Errorf("the daemon's response was cut off: %w", err)
	}
	return b, nil
}

// ServeHTTP forwards a GET request to the daemon and copies the answer, also of event streams. The daemon sees the user
// that this process runs as.
func (c *Client) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	res, err := c.do(r.Context(), http.MethodGet, r.URL.RequestURI(), nil)
	var e *Error
	switch {
	case errors.As(err, &e):
		WriteError(w, 0, e)
		return
	case err != nil:
		WriteError(w, 0, &Error{Class: ClassInternal, Text: err.Error()})
		return
	}
	defer res.Body.Close()
	w.Header().Set("Content-Type", res.Header.Get("Content-Type"))
	rc := http.NewResponseController(w)
	b := make([]byte, proxyBufferSize)
	for {
		n, err := res.Body.Read(b)
		_ = rc.SetWriteDeadline(time.Now().Add(10 * time.Second))
		if _, werr := w.Write(b[:n]); werr != nil {
			return
		}
		if n > 0 || err == nil {
			_ = rc.Flush()
		}
		switch {
		case errors.Is(err, io.EOF):
			return
		case err != nil:
			panic(http.ErrAbortHandler) // what broke off must not look complete
		}
	}
}

// proxyBufferSize is the size of the buffer of ServeHTTP.
const proxyBufferSize = 32 << 10
