package lease

import (
	"fmt"
	"time"
)

// maxKernelDelay is how long an address may outlast its lifetime. The kernel checks lifetimes at most once a
// second, and its work queue adds a small delay. See ADDRCONF_TIMER_FUZZ_MAX in include/net/addrconf.h,
// check_lifetime in net/ipv4/devinet.c, and addrconf_verify_rtnl in net/ipv6/addrconf.c.
const maxKernelDelay = 1100 * time.Millisecond

// ExtensionWindow returns how long after a renewal was sent its lease grant may still be used to extend an
// address with the given lifetime. The owner enforces this limit with a kernel timer that kills its process
// (see resources/ip).
func ExtensionWindow(lifetime time.Duration) time.Duration { return lifetime * 3 / 20 }

// ExpiryWait returns E, the time from an owner's newest granted renewal until its addresses with the given
// lifetime must have expired, whatever has happened to its daemon. It covers the last extension, the lifetime
// and the kernel's delay (consensus/DESIGN.md, "Address expiry"). It returns 0 if lifetime is not positive.
//
//	E = (1 + 1/Rho) x (ExtensionWindow(lifetime) + lifetime + 1.1s), rounded up
func ExpiryWait(lifetime time.Duration) time.Duration {
	if lifetime <= 0 {
		return 0
	}
	x := ExtensionWindow(lifetime) + lifetime + maxKernelDelay
	return x + (x+Rho-1)/Rho
}

// ServingWindow returns how long after a granted renewal was sent its owner may tell load balancers that it serves a group
// whose resources expire with the given lifetime. The result is at least a tenth shorter than ExpiryWait, which allows
// for an owner whose clock is being slewed (consensus/DESIGN.md, rule 27).
func ServingWindow(lifetime time.Duration) time.Duration { return lifetime + time.Second }

// ExpiryWaitFormula returns the calculation of ExpiryWait as text, for example "1.001 x (300ms + 2s + 1.1s)".
func ExpiryWaitFormula(lifetime time.Duration) string {
	return fmt.Sprintf("1.%03d x (%v + %v + %v)", 1000/Rho, ExtensionWindow(lifetime), lifetime, maxKernelDelay)
}
