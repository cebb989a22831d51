package check

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

// maxTCPReplyBytes is how much of a reply is searched for the expected text.
const maxTCPReplyBytes = 16 << 10

type tcpOptions struct {
	Address string `json:"tcp"`
	exchange
}

// readAddress reads a host and a port. Messages use the given port in their examples.
func readAddress(e *clusterfile.Entry, f clusterfile.Field, examplePort string) string {
	example := fmt.Sprintf(`HOST:PORT, such as 127.0.0.1:%[1]s or "[::1]:%[1]s"`, examplePort)
	s, ok := e.Text(f, f.Name, example)
	switch host, port, err := net.SplitHostPort(s); {
	case !ok:
	case isPort(s):
		e.Fail(f.Val, "write 127.0.0.1:"+s, "'%s' has a port, but no host", f.Name)
	case err != nil || !isHost(host):
		e.Fail(f.Val, "write "+example, "'%s' must be a host and a port", f.Name)
	case !isPort(port):
		e.Fail(f.Val, "write "+example, "the port of '%s' must be a number from 1 to 65535", f.Name)
	}
	return s
}

var hostNamePattern = lazyregexp.New(`^[\w.-]{1,253}$`)

// isHost reports whether s is an IP address or a host name. A mistyped IPv4 address is neither.
func isHost(s string) bool {
	_, err := netip.ParseAddr(s)
	return err == nil && display.Inline(s) == s || hostNamePattern.MatchString(s) && strings.Trim(s, "0123456789.") != ""
}

func isPort(s string) bool {
	n, err := strconv.ParseUint(s, 10, 16)
	return err == nil && n > 0
}

func (o *tcpOptions) crossCheck(e *clusterfile.Entry, at map[string]clusterfile.Position) {
	if strings.HasSuffix(o.Send, `\n`) {
		e.Warn(at["send"], "enclose the value in double quotes", `'send' ends with a backslash and the letter n, not with a line break`)
	}
}

func (o *tcpOptions) target() string { return o.Address }

func (o *tcpOptions) newProber(ids.Resource, kind.Node) (prober, error) {
	m, err := o.newMatcher()
	return tcpProber{o, m}, err
}

type tcpProber struct {
	*tcpOptions
	want matcher
}

func (tcpProber) examine() error { return nil }

func (p tcpProber) probe(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", p.Address)
	if err != nil {
		return describeNetworkError(ctx, p.Address, timeout, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })() // This fails only on a closed connection.
	if p.Send != "" {
		if _, err := io.WriteString(conn, p.Send); err != nil {
			return describeNetworkError(ctx, p.Address, timeout, err)
		}
	}
	if p.want == (matcher{}) {
		return nil
	}
	// Most servers keep the connection open after their reply, so each part is matched as it arrives.
	reply := make([]byte, maxTCPReplyBytes)
	for size := 0; ; {
		n, err := conn.Read(reply[size:])
		size += n
		switch why := p.want.mismatch(reply[:size]); {
		case why == "":
			return nil
		case size > 0 && (err != nil || size == len(reply)):
			process.RecordReply(ctx, reply[:size])
			return fmt.Errorf("the response of %s %s", p.Address, why)
		case errors.Is(err, io.EOF):
			return fmt.Errorf("%s closed the connection without a response", p.Address)
		case err != nil:
			return describeNetworkError(ctx, p.Address, timeout, err)
		}
	}
}
