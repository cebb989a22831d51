package agent

import (
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/agent/known"
)

// minTimeout and maxTimeout bound the timeout of a power operation. The state machine rejects an attempt that
// is longer than maxTimeout.
const (
	minTimeout = 5 * time.Second
	maxTimeout = state.MaxDeadline
	// baseCheckTimeout is the usual time limit for a check, and maxCheckTimeout the largest. A check starts
	// Python at most twice and waits for the responses of a management server.
	baseCheckTimeout, maxCheckTimeout = 20 * time.Second, time.Minute
)

// timeoutMargin is the time that is added for starting Python and for the readings before and after the
// command.
const timeoutMargin = 5 * time.Second

// secondsParam returns the value of one of the agent's timing parameters: the configured value if there is one,
// and otherwise the agent's default.
func (o *Options) secondsParam(name string) time.Duration {
	n, err := strconv.Atoi(o.get(name))
	if err != nil || n <= 0 { // to the agent, 0 means no limit
		own, ok := known.Times[o.Agent][name]
		if n = own; !ok {
			n = known.Usual[name]
		}
	}
	return time.Duration(min(n, 86400)) * time.Second
}

// powerTimeouts returns how long the agent's own timeouts allow a power operation to take, and the timeout that
// picket uses if none is configured. The second value is larger, up to maxTimeout, because the agent's status
// queries between its pauses also take time.
func (o *Options) powerTimeouts() (minimum, byDefault time.Duration) {
	pollInterval, powerTimeout := o.secondsParam("stonith_status_sleep"), o.secondsParam("power_timeout")
	minimum = o.secondsParam("login_timeout") + o.secondsParam("shell_timeout") + o.secondsParam("power_wait") +
		time.Duration(powerTimeout.Seconds()*float64(pollInterval))
	minimum = max(minimum, o.secondsParam("timeout")) // fence_virt and fence_xvm have only this one timeout
	minimum += known.OffSemanticsOf(o.Agent).StillOnFor
	byDefault = (minimum + powerTimeout/3 + timeoutMargin).Round(time.Second)
	return minimum, min(byDefault, maxTimeout)
}

// checkTimeout returns the time limit for a check, which runs the 'list' and 'status' actions. The limit grows
// if the agent's own timeouts are longer than usual.
func (o *Options) checkTimeout() time.Duration {
	defaults := Options{}
	extra := o.secondsParam("login_timeout") + o.secondsParam("shell_timeout") -
		defaults.secondsParam("login_timeout") - defaults.secondsParam("shell_timeout")
	return min(baseCheckTimeout+2*max(0, extra), maxCheckTimeout)
}
