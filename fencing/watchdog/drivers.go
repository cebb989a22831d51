package watchdog

import "strings"

// driverTiming describes when a driver's hardware resets a machine that is no longer fed, according to the
// driver's source.
type driverTiming struct {
	nameFragment string // part of the identity or driver name, in lower case
	// timeouts is the maximum number of timeout periods between the last feed and the reset.
	timeouts int
	// hidesWorstCase means that a drill cannot measure the longest delay, because the delay depends on how the
	// kernel hangs.
	hidesWorstCase bool
}

// knownDrivers lists the drivers in the Linux kernel's drivers/watchdog and drivers/char/ipmi whose timing is
// known from their source:
//
//   - iTCO_wdt programs the full timeout since TCO version 2. The chipset resets the machine at the second
//     expiry, unless the firmware does so at the first (TCO_EN among its SMIs).
//   - wdat_wdt drives the same chipsets through a firmware table. Before Linux 6.0 it passed the minimum
//     countdown to the kernel's watchdog core as min_hw_heartbeat_ms, and the core delays a feed by up to that
//     long (see mayDelayFeed).
//   - sbsa_gwdt with action=1 panics after one timeout and resets after two. A kernel that hangs badly enough
//     does not panic, and the parameter cannot be read.
//   - The others count the timeout down once, in steps of a second or less.
//
// Super I/O chips (w83627hf_wdt, it87_wdt, f71808e_wdt) are deliberately missing. Their timer only drives a
// pin, and the board determines which pin, if any, resets the machine ("hope the BIOS does the right thing", in
// w83627hf_init). it87_wdt also never resets the machine if it was loaded with testmode=1, and that parameter
// cannot be read.
var knownDrivers = []driverTiming{
	{"itco_wdt", 2, false},
	{"wdat_wdt", 2, false},
	{"sbsa", 2, true},
	{"sp5100", 1, false},
	{"hpwdt", 1, false},
	{"hpe ilo", 1, false},
	{"ipmi", 1, false},
}

// TimeoutsUntilReset returns the maximum number of timeout periods between the last feed and the reset. It
// returns 0 for an unknown driver, whose delay only a drill can determine. hidesWorstCase means that a drill
// cannot prove a shorter delay.
func (c Candidate) TimeoutsUntilReset() (timeouts int, hidesWorstCase bool) {
	if c.IsSoftware() || c.IsEmulated() {
		return 1, false
	}
	id := strings.ToLower(c.Identity + " " + c.Driver)
	for _, k := range knownDrivers {
		if strings.Contains(id, k.nameFragment) {
			if c.mayDelayFeed() {
				return k.timeouts + 1, k.hidesWorstCase
			}
			return k.timeouts, k.hidesWorstCase
		}
	}
	return 0, false
}

// mayDelayFeed reports whether the kernel may delay a feed, by less than one timeout. The change that fixed
// this in wdat_wdt also made the driver report its maximum timeout, so a missing maximum identifies the old
// driver.
func (c Candidate) mayDelayFeed() bool { return c.Identity == "wdat_wdt" && c.Longest == 0 }

// needsDrill reports whether only a drill can show whether and when the device resets the machine.
func (c Candidate) needsDrill() bool {
	timeouts, _ := c.TimeoutsUntilReset()
	return timeouts == 0
}
