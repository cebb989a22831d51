package bmcsim

import (
	"net"
	"time"
)

// console is what the BMC remembers of an address that logs in.
type console struct {
	lastRequest  string // port and bytes of its newest Open Session Request, to know a repeated one
	failedLogins int    // logins in a row that did not come to a session, the one under way included
	blockedUntil time.Time
}

// admitLogin notes a login's first packet and reports whether the BMC takes it. A wrong password shows to the console
// first, which then says no more: so a login counts as refused until it has succeeded.
func (b *BMC) admitLogin(from net.Addr, packet []byte) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	c, request := b.consoleFor(from), from.String()+string(packet)
	if c.lastRequest == request {
		return !time.Now().Before(c.blockedUntil)
	}
	c.lastRequest = request
	b.logins++
	if b.opt.Lockout > 0 && c.failedLogins >= b.opt.Lockout {
		c.failedLogins, c.blockedUntil = 0, time.Now().Add(b.opt.BlockFor)
	}
	if time.Now().Before(c.blockedUntil) {
		return false
	}
	c.failedLogins++
	return true
}

func (b *BMC) recordLoginSuccess(from net.Addr) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.consoleFor(from).failedLogins = 0
}

// consoleFor finds an address's entry, or makes it. b.mu is held.
func (b *BMC) consoleFor(from net.Addr) *console {
	ip, _, _ := net.SplitHostPort(from.String())
	if b.consoles[ip] == nil {
		b.consoles[ip] = &console{}
	}
	return b.consoles[ip]
}

// Logins counts the logins that consoles have begun, refused and blocked ones included.
func (b *BMC) Logins() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.logins
}
