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
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// maxResponseSize is the largest response body that a client reads, in bytes.
const maxResponseSize = 16 << 20

// Client calls the control API of the picket daemon on the local machine. Create one with [NewClient].
//
// A Client is safe for concurrent use. It opens a new connection for each request, so it needs no cleanup and
// keeps working after the daemon restarts. It never retries a request. Only connecting has a timeout of its own
// (3 seconds), so use the context to bound a call.
//
// Errors that the daemon reports, and failures to reach the daemon, have the type [*Error].
type Client struct {
	path     string
	nodeFile string // path of the node configuration, or "" if unknown
	http     *http.Client
}

// NewClient returns a client for the control socket at path, which is normally /run/picket/picket.sock. It does
// not connect until the first request.
func NewClient(path string) *Client {
	d := net.Dialer{Timeout: 3 * time.Second}
	return (&Client{path: path}).WithDialer(func(ctx context.Context) (net.Conn, error) { return d.DialContext(ctx, "unix", path) })
}

// WithDialer returns a copy of c that opens the connection of each request with dial.
func (c *Client) WithDialer(dial func(context.Context) (net.Conn, error)) *Client {
	copied := *c
	copied.http = &http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		DisableKeepAlives: true,
	}}
	return &copied
}

// WithNodeConfigPath returns a copy of c that knows the path of the node configuration, which is normally
// /etc/picket/node.yaml. The path only improves an error message: if no daemon is listening and the file does
// not exist, the error says that the machine is not a cluster node.
func (c *Client) WithNodeConfigPath(file string) *Client {
	return &Client{path: c.path, nodeFile: file, http: c.http}
}

// Status returns the state of the cluster as the local node sees it (GET /v1/status). It also succeeds without
// a leader or quorum; [Status.Source] and [Status.AgeMS] show how current the data is.
func (c *Client) Status(ctx context.Context) (s Status, err error) {
	return s, c.doJSON(ctx, "GET", "/v1/status", nil, &s)
}

// Why explains the state of the resource group or node that subject names (GET /v1/why). An unknown subject
// yields an error of class [ClassUsage].
func (c *Client) Why(ctx context.Context, subject string) (e Explanation, err error) {
	return e, c.doJSON(ctx, "GET", "/v1/why?subject="+url.QueryEscape(subject), nil, &e)
}

// FenceHistory returns the fencing operations that the Raft log retains, oldest first (GET /v1/fence-history).
func (c *Client) FenceHistory(ctx context.Context) (list []FenceRecord, err error) {
	return list, c.doJSON(ctx, "GET", "/v1/fence-history", nil, &list)
}

// Config returns the given revision of the cluster configuration, or the active configuration if revision is 0
// (GET /v1/config). A revision that is not stored yields an error of class [ClassRefused].
func (c *Client) Config(ctx context.Context, revision uint64) (t ConfigText, err error) {
	return t, c.doJSON(ctx, "GET", "/v1/config?revision="+strconv.FormatUint(revision, 10), nil, &t)
}

// ConfigHistory lists the stored revisions of the cluster configuration, oldest first (GET /v1/config-history).
func (c *Client) ConfigHistory(ctx context.Context) (list []ConfigRevision, err error) {
	return list, c.doJSON(ctx, "GET", "/v1/config-history", nil, &list)
}

// Simulate predicts what the cluster would do if the nodes in q failed now (GET /v1/simulate). It changes
// nothing, and it requires a leader.
func (c *Client) Simulate(ctx context.Context, q SimulateQuery) (f Forecast, err error) {
	if err := q.Check(); err != nil {
		return f, err
	}
	return f, c.doJSON(ctx, "GET", "/v1/simulate?"+url.Values{"lose": q.Lose, "proof": {q.Proof}}.Encode(), nil, &f)
}

// Shadow compares the actions of another cluster manager with those that picket would have taken (GET
// /v1/shadow). If the cluster is not in shadow mode, the error has the class [ClassRefused].
func (c *Client) Shadow(ctx context.Context) (s Shadow, err error) {
	return s, c.doJSON(ctx, "GET", "/v1/shadow", nil, &s)
}

// Local returns diagnostic information about the local machine and its links to the other nodes (GET
// /v1/local).
func (c *Client) Local(ctx context.Context) (l Local, err error) {
	return l, c.doJSON(ctx, "GET", "/v1/local", nil, &l)
}

// Metrics returns the local node's metrics in the Prometheus text format (GET /v1/metrics).
func (c *Client) Metrics(ctx context.Context) ([]byte, error) {
	return c.getRaw(ctx, "/v1/metrics")
}

// Operate asks the cluster to carry out op (POST /v1/operate). It returns as soon as the change is committed,
// without waiting for resources to start or stop. The calling process must run as root or, for some kinds of
// operation, belong to the Unix group picket-operators.
//
// After an error of class [ClassUnknown], the operation may still take effect. Check the status before you
// retry, and reuse the same [Operation.ID].
func (c *Client) Operate(ctx context.Context, op Operation) (a Answer, err error) {
	if err := op.Check(); err != nil {
		return a, err
	}
	err = c.doJSON(ctx, "POST", "/v1/operate", op, &a)
	return a, err
}

// Events calls emit, in order, for each stored event whose [Event.Seq] is greater than since (GET /v1/events).
// If since is 0, the stream begins with the events from before the daemon started. If some of the requested
// events are no longer stored, an event of kind "gap" takes their place.
//
// If follow is false, Events returns nil after the last stored event. Otherwise it waits for new events. If
// emit returns an error or ctx ends during the stream, Events returns that error or ctx.Err().
//
// If the daemon stops, or disconnects the client because emit is too slow, the error has the class
// [ClassUnavailable]. To resume, call Events with the Seq of the last event received.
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

// doJSON sends a request and decodes the JSON response into out.
func (c *Client) doJSON(ctx context.Context, method, path string, body, out any) error {
	res, err := c.do(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	// Unknown fields are allowed, because a newer daemon may send more of them.
	if err := json.NewDecoder(io.LimitReader(res.Body, maxResponseSize)).Decode(out); err != nil {
		return c.interruptedError(ctx, method, err)
	}
	return nil
}

// interruptedError returns the error for a connection that ended in the middle of a request. A read can safely
// be repeated, but the outcome of an operation is unknown.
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

// preferContextError returns the error of ctx if ctx has ended, and err otherwise.
func preferContextError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// do sends a request. It returns the response if its status is 200, and otherwise the error that the daemon
// reported. The caller must close the response body.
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

// NoNodeRemedy is the advice for a machine on which picket is installed but which does not belong to a cluster.
const NoNodeRemedy = "to create a cluster, run 'picket init' on the first machine, then run the 'picket join' command that it prints on the others"

// BootstrapRemedy replaces [NoNodeRemedy] if [HasBootstrapFile] is true, because picket init would found a second
// cluster on such a machine.
const BootstrapRemedy = "this machine has a bootstrap configuration; to form or join its cluster, or to see what the bootstrap is waiting for, run: picket bootstrap"

// HasBootstrapFile reports whether the directory of the node configuration contains a bootstrap configuration.
func HasBootstrapFile(nodeFile string) bool {
	_, err := os.Stat(filepath.Join(filepath.Dir(nodeFile), "bootstrap.yaml"))
	return err == nil
}

// dialError explains why the client could not connect to the socket. It returns nil if err is not a failure to
// connect.
func (c *Client) dialError(err error) *Error {
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "dial" {
		return nil
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ENOTDIR):
		if why := ReadStartError(c.path); why != "" {
			return Unavailable("", "the daemon cannot start on this node: "+why, "fix the error; the start is retried automatically every few seconds")
		}
		if _, err := os.Stat(c.nodeFile); c.nodeFile != "" && errors.Is(err, fs.ErrNotExist) {
			remedy := NoNodeRemedy
			if HasBootstrapFile(c.nodeFile) {
				remedy = BootstrapRemedy
			}
			return Unavailable("", "the daemon is not running, and this machine is not a cluster node (there is no "+c.nodeFile+")", remedy)
		}
		return Unavailable("", "the daemon is not running on this node (nothing is listening on "+c.path+")", "start it with: systemctl start picket")
	case errors.Is(err, fs.ErrPermission):
		return Refused("", "permission denied for the control socket "+c.path, "run the command as root or as a member of the socket's group, shown by: ls -l "+c.path)
	}
	return Unavailable("", fmt.Sprintf("cannot connect to the control socket %s: %v", c.path, op.Err), "check the daemon: systemctl status picket")
}

// Alerts returns the alert targets and the recent alerts (GET /v1/alerts).
func (c *Client) Alerts(ctx context.Context) (a Alerts, err error) {
	return a, c.doJSON(ctx, "GET", "/v1/alerts", nil, &a)
}

// Profile returns a profile of the daemon for "go tool pprof" (GET /v1/profile). The kind is "heap" or "cpu". A
// CPU profile runs for the given number of seconds, from 1 to [MaxProfile]; a heap profile ignores seconds. The
// calling process must run as root.
func (c *Client) Profile(ctx context.Context, kind string, seconds int) ([]byte, error) {
	path := "/v1/profile?kind=" + kind
	if kind == "cpu" {
		path += "&seconds=" + strconv.Itoa(seconds)
	}
	return c.getRaw(ctx, path)
}

// getRaw sends a GET request and returns the response body without decoding it.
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

// ServeHTTP makes the client a read-only proxy. It forwards the request's URI to the daemon as a GET request
// and copies the response, including event streams. The daemon sees the user that this process runs as, so the
// caller must authenticate the request first.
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
			panic(http.ErrAbortHandler) // a truncated response must not look complete
		}
	}
}

// proxyBufferSize is the size of the buffer through which ServeHTTP copies a response.
const proxyBufferSize = 32 << 10

// MaxProfile is the longest duration of a CPU profile, in seconds. It keeps the response within the time
// allowed for a request.
const MaxProfile = 50
