package bmcsim

import (
	"net"
	"time"
)

// console holds the login state of one client IP address. IPMI calls a client a remote console.
type console struct {
	lastRequest  string // sender and bytes of the latest Open Session Request, to detect retransmissions
	failedLogins int    // consecutive logins without a session, including the one in progress
	blockedUntil time.Time
}

// admitLogin counts the first packet of a login and reports whether the BMC processes it. The client is the
// first to detect a wrong password and then sends nothing more, so a login counts as failed until it has
// succeeded.
func (b *BMC) admitLogin(from net.Addr, packet []byte) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	c, request := b.clientStateFor(from), from.String()+string(packet)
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
	b.clientStateFor(from).failedLogins = 0
}

// clientStateFor returns the state for the sender's IP address, creating it if necessary. The caller must hold
// b.mu.
func (b *BMC) clientStateFor(from net.Addr) *console {
	ip, _, _ := net.SplitHostPort(from.String())
	if b.consoles[ip] == nil {
		b.consoles[ip] = &console{}
	}
	return b.consoles[ip]
}

// LoginAttempts returns the number of logins that clients have started, including rejected and blocked ones.
func (b *BMC) LoginAttempts() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.logins
}
