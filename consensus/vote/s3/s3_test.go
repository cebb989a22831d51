package s3

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/votetest"
	"github.com/picket-ha/picket/integration/wait"
)

const testCredentials = "[default]\r\naws_access_key_id = picket\r\naws_secret_access_key = hushhushhush\r\n"

var testClaim = vote.Claim{By: "node1", Entry: 7}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, wantErr string) {
	t.Helper()
	if s := fmt.Sprint(err); err == nil || !strings.Contains(s, wantErr) || strings.Contains(s, "hush") || strings.Contains(s, "\n") {
		t.Errorf("got %v, want one line with %q and no secret", err, wantErr)
	}
}

func writeTempFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func newTestStore(t *testing.T, address string) *store {
	t.Helper()
	a, err := Parse(address)
	must(t, err)
	s := New(a, "ab").(*store)
	t.Cleanup(s.Close)
	return s
}

func TestParse(t *testing.T) {
	for in, want := range map[string]string{
		"s3:https://nas:9000/b/p/":                         "https://nas:9000/b/p us-east-1",
		"\ufeff 'S3:HTTPS://NAS/b?region=home'\r\n":        "https://nas/b home",
		"s3:nas:9000/b?ca=/etc/ca.pem&credentials=/root/k": "https://nas:9000/b us-east-1",
		"s3:https://[fd00::5]:9000/b":                      "https://[fd00::5]:9000/b us-east-1",
		"s3:http://127.0.0.1:9000/b":                       "http://127.0.0.1:9000/b us-east-1",
		"s3://b/p?region=eu-west-1":                        "https://b.s3.eu-west-1.amazonaws.com/p eu-west-1",
		"s3://b.c?region=cn-north-1":                       "https://s3.cn-north-1.amazonaws.com.cn/b.c cn-north-1",
		"s3:https://b.s3.eu-west-1.amazonaws.com":          "https://b.s3.eu-west-1.amazonaws.com eu-west-1",
	} {
		a, err := Parse(in)
		again, _ := Parse(a.String())
		if got := a.baseURL + " " + a.region; err != nil || got != want || fmt.Sprint(again.baseURL, again.options) != fmt.Sprint(a.baseURL, a.options) {
			t.Errorf("%q is %s (%s), %v; want %s", in, got, a, err, want)
		}
	}
	for in, wantErr := range map[string]string{
		"s3:":                           "no server or bucket",
		"s3:https://nas":                "no bucket",
		"s3://b":                        "region",
		"s3://nas:9000/b?region=x":      "s3:https://host/bucket",
		"s3:http://nas/b":               "TLS",
		"s3:https://key:hush/h@nas/b":   "must not contain a key",
		"s3:https://nas/b?secret=hush":  "unknown option",
		"s3:https://nas/b?ca=ca.pem":    "absolute path",
		"s3:https://nas/b/two%20words":  "invalid character",
		"s3://b?region=x.example.com/":  "invalid character",
		"s3:https://nas:99999/b":        "port",
		"s3:https://nas/b?region=&ca=/": "one value",
	} {
		_, err := Parse(in)
		wantError(t, err, wantErr)
	}
}

// fakeBucket is an in-memory S3 server. It can inject faults for which no real server is available.
type fakeBucket struct {
	mu      sync.Mutex
	objects map[string]string
	puts    int
	// fault, if set, sees each request first and returns true if it has handled the request.
	fault func(http.ResponseWriter, *http.Request) bool
}

func writeS3Error(w http.ResponseWriter, status int, code string) bool {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>hush\n</Message></Error>", code)
	return true
}

func (b *fakeBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if b.fault != nil && b.fault(w, r) {
		return
	}
	if sent, sum := r.Header.Get("Content-MD5"), md5.Sum(body); sent != "" && sent != base64.StdEncoding.EncodeToString(sum[:]) {
		writeS3Error(w, http.StatusBadRequest, "BadDigest")
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	old, found := b.objects[r.URL.Path]
	switch {
	case r.Method == http.MethodDelete:
		delete(b.objects, r.URL.Path)
	case r.Method == http.MethodGet && !found:
		writeS3Error(w, http.StatusNotFound, "NoSuchKey")
	case r.Method == http.MethodGet:
		io.WriteString(w, old)
	case found && r.Header.Get("If-None-Match") == "*":
		b.puts++
		writeS3Error(w, http.StatusPreconditionFailed, "PreconditionFailed")
	default:
		b.puts++
		b.objects[r.URL.Path] = string(body)
	}
}

func startFakeBucket(t *testing.T, fault func(http.ResponseWriter, *http.Request) bool) (*fakeBucket, string) {
	b := &fakeBucket{objects: map[string]string{}, fault: fault}
	server := httptest.NewTLSServer(b)
	t.Cleanup(server.Close)
	ca := writeTempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	return b, "s3:" + server.URL + "/b?credentials=" + writeTempFile(t, testCredentials) + "&ca=" + ca
}

// TestContract checks the store contract against a server whose clock is a day ahead and which answers the
// first write of each object with a conflict.
func TestContract(t *testing.T) {
	var seen sync.Map
	_, address := startFakeBucket(t, func(w http.ResponseWriter, r *http.Request) bool {
		now := time.Now().Add(24 * time.Hour)
		w.Header().Set("Date", now.UTC().Format(http.TimeFormat))
		if signed, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date")); now.Sub(signed).Abs() > 15*time.Minute {
			return writeS3Error(w, http.StatusForbidden, "RequestTimeTooSkewed")
		}
		_, again := seen.LoadOrStore(r.Method+r.URL.Path, true)
		return r.Method == http.MethodPut && !again && writeS3Error(w, http.StatusConflict, "ConditionalRequestConflict")
	})
	votetest.Contract(t, 20, func(ids.Node) vote.Store { return newTestStore(t, address) })
}

func TestServerFaults(t *testing.T) {
	type w = http.ResponseWriter
	type r = *http.Request
	for wantErr, fault := range map[string]func(w, r) bool{
		"lets a second claim": func(_ w, r r) bool { r.Header.Del("If-None-Match"); return false },
		"concurrent claims":   func(_ w, r r) bool { return strings.Contains(r.URL.Path, "probe-") },
		"supports If-None":    func(w w, _ r) bool { return writeS3Error(w, http.StatusNotImplemented, "NotImplemented") },
		"create the bucket":   func(w w, _ r) bool { return writeS3Error(w, http.StatusNotFound, "NoSuchBucket") },
		"s3:DeleteObject": func(w w, r r) bool {
			return r.Method == "DELETE" && writeS3Error(w, http.StatusForbidden, "AccessDenied")
		},
		"an S3 server":      func(w w, r r) bool { return r.Method == "GET" && writeS3Error(w, http.StatusNotFound, "") },
		"a cache":           func(w w, _ r) bool { w.Header().Set("Age", "5"); return false },
		"not in the format": func(_ w, r r) bool { return r.Method == "GET" },
		"?region=eu-west-1": func(w w, _ r) bool {
			w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
			return writeS3Error(w, http.StatusMovedPermanently, "PermanentRedirect")
		},
	} {
		_, address := startFakeBucket(t, fault)
		s := newTestStore(t, address)
		err := s.Offer(t.Context(), 1)
		if err == nil {
			_, err = vote.Read(t.Context(), s, 1)
		}
		wantError(t, err, wantErr)
	}
	_, address := startFakeBucket(t, nil)
	address, _, _ = strings.Cut(address, "&ca=")
	wantError(t, newTestStore(t, address).Check(t.Context()), "?ca=FILE")
	wantError(t, newTestStore(t, address+"&ca="+writeTempFile(t, "")).Check(t.Context()), "contains no certificate")
}

func TestCheckCachesResults(t *testing.T) {
	b, address := startFakeBucket(t, func(w http.ResponseWriter, r *http.Request) bool {
		return r.Method == http.MethodPut && strings.Contains(r.Header.Get("Authorization"), "=reader/") && writeS3Error(w, http.StatusForbidden, "AccessDenied")
	})
	s := newTestStore(t, address)
	puts := func(want int) {
		t.Helper()
		must(t, s.Check(t.Context()))
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.puts != want {
			t.Errorf("%d PUTs, want %d", b.puts, want)
		}
	}
	puts(2)
	s.permissionCheckedAt = time.Now().Add(time.Hour)
	puts(2)
	s.permissionCheckedAt = time.Now().Add(-permissionCheckTTL)
	puts(3)
	must(t, os.WriteFile(s.credentialsFile(), []byte(strings.Replace(testCredentials, "picket", "reader", 1)), 0o600))
	wantError(t, s.Check(t.Context()), "s3:PutObject")
	wantError(t, s.Check(t.Context()), "s3:PutObject")
}

func TestCallEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	_, address := startFakeBucket(t, func(_ http.ResponseWriter, r *http.Request) bool {
		cancel()
		<-r.Context().Done()
		// Returning would send status 200, which the client can still read while it closes the TLS connection.
		panic(http.ErrAbortHandler)
	})
	wantError(t, newTestStore(t, address).Claim(ctx, 1, testClaim), "canceled")
}

// TestBucketWithObjectLock checks the store contract against a server that rejects a PUT without a checksum, as
// Amazon S3 does in a bucket with Object Lock and a default retention period.
func TestBucketWithObjectLock(t *testing.T) {
	_, address := startFakeBucket(t, func(w http.ResponseWriter, r *http.Request) bool {
		return r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "" && writeS3Error(w, http.StatusBadRequest, "InvalidRequest")
	})
	votetest.Contract(t, 1, func(ids.Node) vote.Store { return newTestStore(t, address) })
}

// pipeListener connects a client and a server in memory, which allows them to run in virtual time.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	l <- server
	return client, nil
}

// openInMemory returns a function that opens stores in one bucket. It must be called in a synctest bubble.
func openInMemory(t *testing.T, fault func(http.ResponseWriter, *http.Request) bool) func(ids.Node) vote.Store {
	listener := make(pipeListener)
	server := &http.Server{Handler: &fakeBucket{objects: map[string]string{}, fault: fault}}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	address := "s3:http://127.0.0.1:9/b?credentials=" + writeTempFile(t, testCredentials)
	return func(ids.Node) vote.Store {
		s := newTestStore(t, address)
		s.transport = &http.Transport{DialContext: listener.dial}
		return s
	}
}

// TestOneWritePerSecond checks that the store works with a server that, like Cloudflare R2, allows one write
// per second to an object and answers further ones with 429. The server also counts writes that fail their
// precondition, which is the worst case.
func TestOneWritePerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		written := map[string]time.Time{}
		openStore := openInMemory(t, func(w http.ResponseWriter, r *http.Request) bool {
			mu.Lock()
			defer mu.Unlock()
			if r.Method == http.MethodGet {
				return false
			}
			if time.Since(written[r.URL.Path]) < time.Second {
				return writeS3Error(w, http.StatusTooManyRequests, "TooManyRequests")
			}
			written[r.URL.Path] = time.Now()
			return false
		})
		// The daemon allows this much time for a store job, and three times as much for the first offer.
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		must(t, openStore("node1").Offer(ctx, 1))
		votetest.Contract(t, 3, openStore)
	})
}

func TestPermanentRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		openStore := openInMemory(t, func(w http.ResponseWriter, _ *http.Request) bool {
			return writeS3Error(w, http.StatusTooManyRequests, "TooManyRequests")
		})
		wantError(t, openStore("node1").Offer(t.Context(), 1), "rate limit")
	})
}

// TestConnectTimeout checks that an attempt to connect ends by itself if the server drops the packets, as it does
// when its listen queue is full.
func TestConnectTimeout(t *testing.T) {
	defer func(old time.Duration) { connectTimeout = old }(connectTimeout)
	connectTimeout = 50 * time.Millisecond
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	raw, err := l.(*net.TCPListener).SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) { err = syscall.Listen(int(fd), 0) })) // The queue now holds one connection.
	must(t, err)
	queued, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	defer queued.Close()
	var c client
	must(t, c.ensureTransport())
	defer c.Close()
	ctx := wait.Context(t, time.Minute)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+l.Addr().String(), nil)
	must(t, err)
	if _, err = c.transport.RoundTrip(req); !os.IsTimeout(err) || ctx.Err() != nil {
		t.Errorf("got %v, want a timeout of the attempt to connect", err)
	}
}
