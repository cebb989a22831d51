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
	// checkTime bounds a check: two starts of python at most, and the answers of a management server.
	checkTime, longestCheck = 20 * time.Second, time.Minute
)

// extraTime is for the starts of python, and the readings before and after the command.
const extraTime = 5 * time.Second

// waitTime is how long an agent allows itself for one of its waits: by the operator's word, else by its own.
func (o *Options) waitTime(what string) time.Duration {
	n, err := strconv.Atoi(o.get(what))
	if err != nil || n <= 0 { // 0 stands for no bound
		own, ok := known.Times[o.Agent][what]
		if n = own; !ok {
			n = known.Usual[what]
		}
	}
	return time.Duration(min(n, 86400)) * time.Second
}

// expectedTime is how long an agent may take for a power operation by its own account, and how long it is given if the
// operator says nothing: it looks at the machine between its pauses, which takes a while, too.
func (o *Options) expectedTime() (least, usual time.Duration) {
	look, tries := o.waitTime("stonith_status_sleep"), o.waitTime("power_timeout")
	least = o.waitTime("login_timeout") + o.waitTime("shell_timeout") + o.waitTime("power_wait") +
		time.Duration(tries.Seconds()*float64(look))
	least = max(least, o.waitTime("timeout")) // fence_virt and fence_xvm have this one for all
	least += known.OffSemanticsOf(o.Agent).StillOnFor
	usual = (least + tries/3 + extraTime).Round(time.Second)
	return least, min(usual, maxTimeout)
}

// checkDuration is how long a check may take, which asks for a list and for the status: longer if the agent waits
// longer.
func (o *Options) checkDuration() time.Duration {
	usual := Options{}
	more := o.waitTime("login_timeout") + o.waitTime("shell_timeout") -
		usual.waitTime("login_timeout") - usual.waitTime("shell_timeout")
	return min(checkTime+2*max(0, more), longestCheck)
}
