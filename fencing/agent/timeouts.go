package agent

import (
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/agent/known"
)

// How long a power operation may be given. The log takes no attempt that is longer.
const (
	minTimeout = 5 * time.Second
	maxTimeout = state.MaxDeadline
	// baseCheckTimeout bounds a check: two starts of python at most, and the answers of a management server.
	baseCheckTimeout, maxCheckTimeout = 20 * time.Second, time.Minute
)

// timeoutMargin is for the starts of python, and the readings before and after the command.
const timeoutMargin = 5 * time.Second

// secondsParam is how long an agent allows itself for one of its waits: by the operator's word, else by its own.
func (o *Options) secondsParam(name string) time.Duration {
	n, err := strconv.Atoi(o.get(name))
	if err != nil || n <= 0 { // 0 stands for no bound
		own, ok := known.Times[o.Agent][name]
		if n = own; !ok {
			n = known.Usual[name]
		}
	}
	return time.Duration(min(n, 86400)) * time.Second
}

// powerTimeouts is how long an agent may take for a power operation by its own account, and how long it is given if the
// operator says nothing: it looks at the machine between its pauses, which takes a while, too.
func (o *Options) powerTimeouts() (minimum, byDefault time.Duration) {
	pollInterval, powerTimeout := o.secondsParam("stonith_status_sleep"), o.secondsParam("power_timeout")
	minimum = o.secondsParam("login_timeout") + o.secondsParam("shell_timeout") + o.secondsParam("power_wait") +
		time.Duration(powerTimeout.Seconds()*float64(pollInterval))
	minimum = max(minimum, o.secondsParam("timeout")) // fence_virt and fence_xvm have this one for all
	minimum += known.OffSemanticsOf(o.Agent).StillOnFor
	byDefault = (minimum + powerTimeout/3 + timeoutMargin).Round(time.Second)
	return minimum, min(byDefault, maxTimeout)
}

// checkTimeout is how long a check may take, which asks for a list and for the status: longer if the agent waits
// longer.
func (o *Options) checkTimeout() time.Duration {
	defaults := Options{}
	extra := o.secondsParam("login_timeout") + o.secondsParam("shell_timeout") -
		defaults.secondsParam("login_timeout") - defaults.secondsParam("shell_timeout")
	return min(baseCheckTimeout+2*max(0, extra), maxCheckTimeout)
}
