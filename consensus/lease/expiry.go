package lease

import (
	"fmt"
	"time"
)

// maxKernelDelay is how much longer than its lifetime an address may stay: the kernel looks at most once a second
// (ADDRCONF_TIMER_FUZZ_MAX in include/net/addrconf.h; check_lifetime in net/ipv4/devinet.c, addrconf_verify_rtnl in
// net/ipv6/addrconf.c), and its work queue needs a moment.
const maxKernelDelay = 1100 * time.Millisecond

// ExtensionWindow is how long after the sending of a renewal its grant may still extend an address of that lifetime. The owner
// holds to it by a timer of the kernel's that ends its process (resources/ip).
func ExtensionWindow(lifetime time.Duration) time.Duration { return lifetime * 3 / 20 }

// ExpiryWait is how long after the newest granted renewal of an owner its addresses of that lifetime are gone, whatever
// became of its daemon: the last extension, the lifetime, and what the kernel may be late (consensus/DESIGN.md, "Address
// expiry").
//
//	E = (1 + 1/Rho) x (reach + lifetime + 1.1s), rounded up
func ExpiryWait(lifetime time.Duration) time.Duration {
	if lifetime <= 0 {
		return 0
	}
	x := ExtensionWindow(lifetime) + lifetime + maxKernelDelay
	return x + (x+Rho-1)/Rho
}

// ExpiryWaitFormula spells the arithmetic of Lapse out: "1.001 x (300ms + 2s + 1.1s)".
func ExpiryWaitFormula(lifetime time.Duration) string {
	return fmt.Sprintf("1.%03d x (%v + %v + %v)", 1000/Rho, ExtensionWindow(lifetime), lifetime, maxKernelDelay)
}
