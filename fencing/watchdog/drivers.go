package watchdog

import "strings"

// driverTiming says when the hardware resets a machine that is not fed, by the driver's source.
type driverTiming struct {
	nameFragment string // part of its identity or of its name, in lower case
	// timeouts is how many timeouts pass at most from the last feed to the reset.
	timeouts int
	// hidesWorstCase says that a drill cannot show the longest time: it depends on how the kernel hangs.
	hidesWorstCase bool
}

// knownDrivers are those of drivers/watchdog and drivers/char/ipmi of the Linux kernel that were read for this. Times:
//
//   - iTCO_wdt programs the whole timeout from TCO version 2 on, and the chipset resets at the second expiry unless
//     the firmware does it at the first (TCO_EN of its SMIs).
//   - wdat_wdt drives the same chipsets by the firmware's table. Before Linux 6.0 it gave the least countdown to the
//     kernel's watchdog core as min_hw_heartbeat_ms, and the core holds a feed back for as long ([mayDelayFeed]).
//   - sbsa_gwdt with action=1 panics after one timeout and resets after two; whoever hangs hard enough takes no panic.
//     The parameter cannot be read.
//   - The others count the timeout down once, in seconds or finer steps.
//
// Super I/O chips (w83627hf_wdt, it87_wdt, f71808e_wdt) are not among them: their timer only moves a pin, and which one
// resets the machine, if any, is the board's affair ("hope the BIOS does the right thing", w83627hf_init). it87_wdt can
// also be loaded with testmode=1, which nobody can read, and then resets nothing.
var knownDrivers = []driverTiming{
	{"itco_wdt", 2, false},
	{"wdat_wdt", 2, false},
	{"sbsa", 2, true},
	{"sp5100", 1, false},
	{"hpwdt", 1, false},
	{"hpe ilo", 1, false},
	{"ipmi", 1, false},
}

// TimeoutsUntilReset says how many timeouts the device takes at most from the last feed to the reset, as far as its driver is
// known: 0 means that only a drill can tell. hides says that a drill cannot show less.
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

// mayDelayFeed reports whether the kernel may feed the device later than it was told to, by less than a timeout. The
// change of wdat_wdt that ended this also made it report the longest timeout that it takes.
func (c Candidate) mayDelayFeed() bool { return c.Identity == "wdat_wdt" && c.Longest == 0 }

// needsDrill reports whether only a drill can tell when it resets the machine, and if it does.
func (c Candidate) needsDrill() bool {
	timeouts, _ := c.TimeoutsUntilReset()
	return timeouts == 0
}
