package fencers

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
)

const (
	// checkPollInterval is how often Follow looks for checks that are due. It bounds the time until a new
	// device or a changed password file is noticed.
	checkPollInterval = time.Second
	// failedCheckInterval is the shortest interval between the checks of a device that has failed. A check
	// keeps retrying for the same length of time, so a device that recovers is noticed within about a second.
	failedCheckInterval = 5 * time.Second
	// powerReadingTTL is how long a BMC that reported "on" is known to track the power state of its machine. A
	// BMC takes longer than that to restart.
	powerReadingTTL = 30 * time.Second
	// maxCheckDoublings limits how many times the timeout of a check is doubled. The doubling is needed because
	// a BMC that takes more than a second for each response cannot finish a check in five seconds. Each aborted
	// check leaves a session open for a minute, and a BMC has only four sessions.
	maxCheckDoublings = 3
)

// checkInputs holds the values on which the result of a device check depends. When one of them changes, the
// device is checked immediately, unless it is refusing logins (see isCheckDue).
type checkInputs struct {
	options      string // the device's options
	secretStamps string // fileChangeTokens of its password files
	revision     uint64
	boot         ids.Boot // current boot of the node that the device fences
}

// deviceRecord is the history that this node keeps for a fence device that it may have to use. It is guarded by
// FenceDevices.mu.
type deviceRecord struct {
	checkInputs
	lastCheck       time.Time // when the latest check began
	checking        bool
	ok              bool
	reportsOff      bool      // the latest check passed, and the machine was off
	isSilent        bool      // the latest check received no reply
	lastOn          time.Time // when the device last reported "on"; zero after a failed check
	onInBoot        ids.Boot  // the node's boot when the device last reported "on"
	respondingSince time.Time // start of the unbroken series of successful logins in this boot; zero if the latest login failed
	lastResponse    time.Time // time of the last successful login
	// whether the device reported "on" in this boot and has since responded without a gap of powerReadingTTL
	tracksPower    bool
	lastFailure    time.Time   // time of the last check or power attempt that reached no device
	timeouts       int         // checks that timed out while the device was responding; each doubles the timeout of later checks
	refusals       int         // logins refused since the last success
	nextLogin      time.Time   // earliest time of the next login after a refusal
	early          *earlyLogin // the early login in progress, or nil
	lastEarlyLogin time.Time
}

// isCheckDue reports whether the device must be checked now. A failed device is checked more often than at the
// given interval. A device that has refused a login is left alone until its backoff has passed, or until its
// options or password files change.
func (rec *deviceRecord) isCheckDue(now time.Time, inputs checkInputs, interval time.Duration) bool {
	if !rec.ok {
		interval = min(interval, max(failedCheckInterval, interval/5))
	}
	switch {
	case rec.checking:
		return false
	case rec.refusals > 0:
		return !now.Before(rec.nextLogin) || inputs.options != rec.options || inputs.secretStamps != rec.secretStamps
	}
	return inputs != rec.checkInputs || now.Sub(rec.lastCheck) >= interval
}

// loginResult is the outcome of a login to a fence device. timedOut means that the deadline passed while the
// device was still responding, and silent that it did not respond at all.
type loginResult struct{ ok, poweredOn, refused, timedOut, silent bool }

// recordLogin records the outcome of a login. If a BMC refuses logins and then stops responding, it may have
// blocked this node's address, so the backoff remains in effect.
func (rec *deviceRecord) recordLogin(now time.Time, inputs checkInputs, result loginResult) {
	// A machine that has rebooted may have lost power, together with its BMC.
	if !result.ok || inputs.options != rec.options || inputs.boot != rec.boot {
		rec.respondingSince = time.Time{}
	}
	if inputs.options != rec.options {
		rec.onInBoot, rec.timeouts = "", 0
	}
	if result.timedOut {
		rec.timeouts = min(rec.timeouts+1, maxCheckDoublings)
	}
	if result.ok && rec.respondingSince.IsZero() {
		rec.respondingSince = now
	}
	rec.tracksPower = result.ok && (result.poweredOn || rec.tracksPower && inputs.options == rec.options && inputs.boot == rec.boot && now.Sub(rec.lastResponse) < powerReadingTTL)
	rec.checkInputs, rec.ok = inputs, result.ok
	rec.reportsOff, rec.isSilent = result.ok && !result.poweredOn, result.silent
	switch {
	case result.ok:
		rec.refusals, rec.nextLogin = 0, time.Time{}
	case result.refused:
		rec.refusals++
	}
	if rec.refusals > 0 {
		rec.nextLogin = now.Add(call.LoginBackoff(rec.refusals))
	}
	if !result.ok {
		rec.lastOn, rec.lastFailure = time.Time{}, now
		return
	}
	if rec.lastResponse = now; result.poweredOn {
		rec.lastOn, rec.onInBoot = now, inputs.boot
	}
}

// paramsWithHistory returns params with the device's history filled in. The history counts only if it was recorded
// with the given device options.
func (rec *deviceRecord) paramsWithHistory(options string, params device.Params) device.Params {
	if rec.options == options {
		params.SeenOn = time.Since(rec.lastOn) < powerReadingTTL
		params.SeenBoot = rec.onInBoot != "" && rec.onInBoot == params.Boot
		params.Awake = !rec.respondingSince.IsZero() && time.Since(rec.respondingSince) >= device.AwakeFor || rec.tracksPower && time.Since(rec.lastResponse) < powerReadingTTL
	}
	params.Unsure = !params.SeenOn && !params.Awake
	params.Restarted = rec.options == options && !rec.lastFailure.IsZero() && time.Since(rec.lastFailure) < device.AwakeFor &&
		(params.Unsure || rec.lastFailure.After(rec.lastOn))
	return params
}

// loginBackoff returns how long to wait before the next login. The result is zero only if no login has been
// refused since the last success.
func (rec *deviceRecord) loginBackoff(now time.Time) time.Duration {
	if rec.refusals == 0 {
		return 0
	}
	return max(rec.nextLogin.Sub(now), 1)
}

// fileChangeTokens returns the concatenated fileChangeToken values of several files.
func fileChangeTokens(files []string) string {
	all := ""
	for _, f := range files {
		all += fileChangeToken(f) + "\n"
	}
	return all
}

// fileChangeToken returns a string that changes when the file's content changes, or "" if the file cannot be
// examined. It uses only stat(2) and does not read the file.
func fileChangeToken(file string) string {
	st, err := os.Stat(file)
	if err != nil {
		return ""
	}
	inode := uint64(0)
	if x, ok := st.Sys().(*syscall.Stat_t); ok {
		inode = x.Ino
	}
	return fmt.Sprint(inode, st.Size(), st.Mode(), st.ModTime().UnixNano())
}
