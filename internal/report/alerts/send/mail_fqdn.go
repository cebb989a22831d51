package send

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// fqdnLookupTimeout bounds the lookup of the machine's fully qualified domain name, because the name server may
// be what has failed.
const fqdnLookupTimeout = 2 * time.Second

// noFQDNWarning is the warning for a machine without a fully qualified domain name. It does not name the node,
// so that it can be shown once for all nodes.
const noFQDNWarning = "this machine has no fully qualified domain name, and many mail relays reject a sender without one: " +
	"set a sender in your own domain, as in 'mail: {to: ..., from: picket@example.org}'"

// fqdnPattern matches a name with at least two labels that is not an IPv4 address.
var fqdnPattern = lazyregexp.New(`^([A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?\.)+[A-Za-z]([A-Za-z0-9-]*[A-Za-z0-9])?$`)

// lookupFQDN returns the machine's fully qualified domain name, or "" if it has none. It may wait up to
// fqdnLookupTimeout for a name server.
func (s *Sender) lookupFQDN(ctx context.Context) string {
	name := s.Host
	if !strings.Contains(name, ".") && s.Canonical != nil {
		ctx, cancel := context.WithTimeout(ctx, fqdnLookupTimeout)
		defer cancel()
		name, _ = s.Canonical(ctx, name) // A failed lookup means that the machine has no such name.
	}
	if name = strings.TrimSuffix(name, "."); !fqdnPattern.MatchString(name) || strings.HasPrefix(name, "localhost.") {
		return ""
	}
	return name
}

// needsFQDN reports whether a mail uses the machine's name in its sender address and is addressed to another
// machine.
func needsFQDN(m *state.AlertMail) bool {
	return m.From == "" && !strings.HasSuffix(m.To, "@localhost")
}

// addressLiteral formats the IP address of a in brackets, for the SMTP greeting of a machine without a fully
// qualified domain name.
func addressLiteral(a net.Addr) string {
	at, _ := netip.ParseAddrPort(a.String()) // A TCP address always parses.
	ip := at.Addr().Unmap().WithZone("")
	if ip.Is6() {
		return "[IPv6:" + ip.String() + "]"
	}
	return "[" + ip.String() + "]"
}
