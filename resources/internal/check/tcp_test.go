package check

import (
	"bufio"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// ampleTime is the timeout of a probe that is not expected to time out.
const ampleTime = time.Minute

// serveTCP handles each connection to a new loopback port, and returns the address.
func serveTCP(t testing.TB, handle func(net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				handle(conn)
			}()
		}
	}()
	return l.Addr().String()
}

func reply(parts ...string) func(net.Conn) {
	return func(c net.Conn) {
		for _, p := range parts {
			io.WriteString(c, p)
		}
	}
}

func staySilent(c net.Conn) { io.Copy(io.Discard, c) }

func probeTCP(t *testing.T, o tcpOptions, timeout time.Duration) error {
	m, err := o.newMatcher()
	if err != nil {
		t.Fatal(err)
	}
	return tcpProber{&o, m}.probe(t.Context(), timeout)
}

func TestTCP(t *testing.T) {
	redis := func(c net.Conn) {
		if line, _ := bufio.NewReader(c).ReadString('\n'); line == "PING\r\n" {
			reply("+PO", "NG\r\n")(c)
			staySilent(c)
		}
	}
	endless := func(c net.Conn) {
		for err := error(nil); err == nil; {
			_, err = io.WriteString(c, "canary\x1b[2J")
		}
	}
	for name, tc := range map[string]struct {
		server func(net.Conn)
		exchange
		passes bool
	}{
		"connect only":         {staySilent, exchange{}, true},
		"send and expect":      {redis, exchange{Send: "PING\r\n", Expect: "+PONG"}, true},
		"no response":          {redis, exchange{Send: "QUIT\r\n", Expect: "+PONG"}, false},
		"greeting":             {reply("220 mail\r\n"), exchange{Regex: `^2\d\d `}, true},
		"wrong greeting":       {reply("421 canary\r\n"), exchange{Regex: `^2\d\d `}, false},
		"both must match":      {reply("220 canary\r\n"), exchange{Regex: `^2\d\d `, Expect: "ESMTP"}, false},
		"a reply without ends": {endless, exchange{Expect: "OK"}, false},
	} {
		err := probeTCP(t, tcpOptions{serveTCP(t, tc.server), tc.exchange}, ampleTime)
		if (err == nil) != tc.passes || err != nil && strings.Contains(err.Error(), "canary") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestTCPTimeout(t *testing.T) {
	err := probeTCP(t, tcpOptions{serveTCP(t, staySilent), exchange{Expect: "OK"}}, 50*time.Millisecond)
	if _, ok := errors.AsType[timeoutError](err); !ok {
		t.Errorf("got %v, want a timeout", err)
	}
}

func TestTCPRefused(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	o := tcpOptions{Address: l.Addr().String()}
	if a, b := probeTCP(t, o, ampleTime), probeTCP(t, o, ampleTime); a == nil || b == nil || a.Error() != b.Error() {
		t.Errorf("got %v and %v, want the same error twice", a, b)
	}
}
