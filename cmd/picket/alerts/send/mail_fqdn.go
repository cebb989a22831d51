package send

import (
	"context"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// fqdnLookupTimeout bounds the look for the machine's full name: the name server may be what has failed.
const fqdnLookupTimeout = 2 * time.Second

// noFQDNWarning is the same on every node, so that it is said once for all.
const noFQDNWarning = "this machine has no fully qualified domain name, and many mail relays reject a sender without one: " +
	"set a sender in your own domain, as in 'mail: {to: ..., from: picket@example.org}'"

// fqdnPattern is a name of two labels or more that is no IPv4 address.
var fqdnPattern = regexp.MustCompile(`^([A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?\.)+[A-Za-z]([A-Za-z0-9-]*[A-Za-z0-9])?$`)

// lookupFQDN is the machine's name with its domain, "" where it has none. It may wait for a name server.
func (s *Sender) lookupFQDN(ctx context.Context) string {
	name := s.Host
	if !strings.Contains(name, ".") && s.Canonical != nil {
		ctx, cancel := context.WithTimeout(ctx, fqdnLookupTimeout)
		defer cancel()
		name, _ = s.Canonical(ctx, name) // a machine that nobody knows has no full name
	}
	if name = strings.TrimSuffix(name, "."); !fqdnPattern.MatchString(name) || strings.HasPrefix(name, "localhost.") {
		return ""
	}
	return name
}

// needsFQDN reports whether a mail has the machine's name in its sender, and is to leave the machine.
func needsFQDN(m *state.AlertMail) bool {
	return m.From == "" && !strings.HasSuffix(m.To, "@localhost")
}

// addressLiteral is how a machine without a full name greets: with its address in brackets.
func addressLiteral(a net.Addr) string {
	at, _ := netip.ParseAddrPort(a.String()) // it is one of TCP
	ip := at.Addr().Unmap().WithZone("")
	if ip.Is6() {
		return "[IPv6:" + ip.String() + "]"
	}
	return "[" + ip.String() + "]"
}
