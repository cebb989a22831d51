package machine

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
	// checkPollInterval is how soon a new device or a changed password file is noticed.
	checkPollInterval = time.Second
	// failedCheckInterval is the interval between checks of a device that has failed. A check keeps asking for as long,
	// so a device that is back is found within about a second.
	failedCheckInterval = 5 * time.Second
	// powerReadingTTL is how long a BMC that read "on" is known to follow the state of its machine. Restarting a BMC
	// takes longer.
	powerReadingTTL = 30 * time.Second
	// maxCheckDoublings bounds how often the time of a check is doubled. A BMC that needs more than a second for each
	// answer does not finish in five, and each check that is broken off leaves a session open for a minute. A
	// BMC has four sessions.
	maxCheckDoublings = 3
)

// checkInputs is what the result of a check depends on. When it changes, the device is checked at once.
type checkInputs struct {
	options      string // its options
	secretStamps string // its password files, by stat(2)
	revision     uint64
	boot         ids.Boot // of its node
}

// deviceRecord is what this node remembers of a fence device that it may have to use.
type deviceRecord struct {
	checkInputs
	lastCheck       time.Time // when the newest check began
	checking        bool
	ok              bool
	lastOn          time.Time   // when it last read "on"; zero after a failed check
	onInBoot        ids.Boot    // the boot of its node at that time
	respondingSince time.Time   // since when every login in this boot was answered; zero if the newest was not
	lastResponse    time.Time   // when it last answered
	tracksPower     bool        // it read "on" in this boot, and has answered without a gap of powerReadingTTL since
	lastFailure     time.Time   // when it last did not answer
	timeouts        int         // checks that were broken off while it answered; each doubles the time of the next one
	refusals        int         // logins refused in a row
	nextLogin       time.Time   // when the next login may be tried, after a refusal
	early           *earlyLogin // the early login under way, if any
	lastEarlyLogin  time.Time
}

// isCheckDue reports whether the device has to be checked now.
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

// loginResult is how a login at a fence device ended. late means that the time was up while the device was
// answering.
type loginResult struct{ ok, poweredOn, refused, timedOut bool }

// recordLogin stores how a login ended. A BMC that refused logins and then stops answering may have blocked this
// address, so the pause stays.
func (rec *deviceRecord) recordLogin(now time.Time, inputs checkInputs, result loginResult) {
	if !result.ok || inputs.options != rec.options || inputs.boot != rec.boot { // a machine that has rebooted may have lost power, and its BMC with it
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

// addHistory adds what is known of the device to a use of it with these options.
func (rec *deviceRecord) addHistory(options string, params device.Params) device.Params {
	if rec.options == options {
		params.SeenOn = time.Since(rec.lastOn) < powerReadingTTL
		params.SeenBoot = rec.onInBoot != "" && rec.onInBoot == params.Boot
		params.Awake = !rec.respondingSince.IsZero() && time.Since(rec.respondingSince) >= device.AwakeFor || rec.tracksPower && time.Since(rec.lastResponse) < powerReadingTTL
	}
	params.Unsure = !params.SeenOn && !params.Awake
	params.Restarted = rec.options == options && !rec.lastFailure.IsZero() && time.Since(rec.lastFailure) < device.AwakeFor
	return params
}

// loginPause is how long no login may be tried.
func (rec *deviceRecord) loginPause(now time.Time) time.Duration {
	if rec.refusals == 0 {
		return 0
	}
	return max(rec.nextLogin.Sub(now), 1)
}

// fileStamps is fileStamp of several files.
func fileStamps(files []string) string {
	all := ""
	for _, f := range files {
		all += fileStamp(f) + "\n"
	}
	return all
}

// fileStamp changes when the content of a file changes. The file is not read.
func fileStamp(file string) string {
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
