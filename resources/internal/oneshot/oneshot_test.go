package oneshot

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// serveOnce handles one connection to a new loopback port. It returns the address, and a channel that is closed when
// the connection has been handled and closed.
func serveOnce(t *testing.T, handle func(*net.TCPConn)) (string, <-chan struct{}) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	done := make(chan struct{})
	go func() {
		defer close(done)
		if c, err := l.Accept(); err == nil {
			defer c.Close()
			handle(c.(*net.TCPConn))
		}
	}()
	return l.Addr().String(), done
}

func get(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := Transport{TLS: &tls.Config{InsecureSkipVerify: true}}.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

// The server reads one byte, so the rest of the request is unread when it closes, and its kernel resets the connection.
func TestResponseFollowedByReset(t *testing.T) {
	const ok = "HTTP/1.1 200 OK\r\n"
	for name, tc := range map[string]struct {
		response string
		valid    bool
	}{
		"declared length":   {ok + "Content-Length: 2\r\n\r\nok", true},
		"chunked":           {ok + "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n", true},
		"no length":         {ok + "\r\nok", true},
		"informational":     {"HTTP/1.1 103 Early Hints\r\n\r\n" + ok + "\r\nok", true},
		"truncated body":    {ok + "Content-Length: 3\r\n\r\nok", false},
		"truncated chunks":  {ok + "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n", false},
		"truncated headers": {ok, false},
		"no response":       {"", false},
	} {
		address, _ := serveOnce(t, func(c *net.TCPConn) {
			c.Read(make([]byte, 1))
			io.WriteString(c, tc.response)
		})
		if text, err := get(t.Context(), "http://"+address); (err == nil) != tc.valid || tc.valid && text != "ok" {
			t.Errorf("%s: got %q, %v", name, text, err)
		}
	}
}

func TestResponseDespiteWriteError(t *testing.T) {
	site := httptest.NewTLSServer(nil) // It only provides a certificate.
	defer site.Close()
	for _, secure := range []bool{false, true} {
		connected := make(chan struct{})
		address, closed := serveOnce(t, func(tcp *net.TCPConn) {
			<-connected
			var c net.Conn = tcp
			if secure {
				c = tls.Server(tcp, site.TLS)
			}
			io.WriteString(c, "HTTP/1.1 204 No Content\r\n\r\n")
			tcp.SetLinger(0)
		})
		conn, err := net.Dial("tcp", address)
		close(connected)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if secure {
			client := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
			if conn, err = client, client.Handshake(); err != nil {
				t.Fatal(err)
			}
		}
		<-closed
		for err == nil { // Writes fail once the reset has arrived.
			_, err = conn.Write([]byte("\r\n"))
		}
		if resp, err := exchange(conn, nil, []byte("GET / HTTP/1.0\r\n\r\n")); err != nil || resp.StatusCode != http.StatusNoContent {
			t.Errorf("TLS %v: got %v, %v", secure, resp, err)
		}
	}
}

func TestEndlessHeaders(t *testing.T) {
	for _, repeated := range []string{"X-Filler: x\r\n", "\r\nHTTP/1.1 100 Continue\r\n"} {
		address, _ := serveOnce(t, func(c *net.TCPConn) {
			_, err := io.WriteString(c, "HTTP/1.1 100 Continue\r\n")
			for err == nil {
				_, err = io.WriteString(c, strings.Repeat(repeated, 100))
			}
		})
		if _, err := get(t.Context(), "http://"+address); err == nil || !strings.Contains(err.Error(), "64 KiB") {
			t.Errorf("%q: got %v", repeated, err)
		}
	}
}

func TestConnectionEndsWithContext(t *testing.T) {
	for _, scheme := range []string{"http", "https"} {
		ctx, cancel := context.WithCancel(t.Context())
		address, closed := serveOnce(t, func(c *net.TCPConn) {
			c.Read(make([]byte, 1))
			cancel()
			io.Copy(io.Discard, c)
		})
		if _, err := get(ctx, scheme+"://"+address); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v", scheme, err)
		}
		<-closed
	}
}
