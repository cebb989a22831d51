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

// nameTimeout bounds the look for the machine's full name: the name server may be what has failed.
const nameTimeout = 2 * time.Second

// noFullName is the same on every node, so that it is said once for all.
const noFullName = "this machine has no fully qualified domain name, and many mail relays reject a sender without one: " +
	"set a sender in your own domain, as in 'mail: {to: ..., from: picket@example.org}'"

// domainName is a name of two labels or more that is no IPv4 address.
var domainName = regexp.MustCompile(`^([A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?\.)+[A-Za-z]([A-Za-z0-9-]*[A-Za-z0-9])?$`)

// fullName is the machine's name with its domain, "" where it has none. It may wait for a name server.
func (s *Sender) fullName(ctx context.Context) string {
	name := s.Host
	if !strings.Contains(name, ".") && s.Canonical != nil {
		ctx, cancel := context.WithTimeout(ctx, nameTimeout)
		defer cancel()
		name, _ = s.Canonical(ctx, name) // a machine that nobody knows has no full name
	}
	if name = strings.TrimSuffix(name, "."); !domainName.MatchString(name) || strings.HasPrefix(name, "localhost.") {
		return ""
	}
	return name
}

// needsFullName reports whether a mail has the machine's name in its sender, and is to leave the machine.
func needsFullName(m *state.AlertMail) bool {
	return m.From == "" && !strings.HasSuffix(m.To, "@localhost")
}

// literal is how a machine without a full name greets: with its address in brackets.
func literal(a net.Addr) string {
	at, _ := netip.ParseAddrPort(a.String()) // it is one of TCP
	ip := at.Addr().Unmap().WithZone("")
	if ip.Is6() {
		return "[IPv6:" + ip.String() + "]"
	}
	return "[" + ip.String() + "]"
}
