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
	// lookEvery is how soon a new device or a changed password file is noticed.
	lookEvery = time.Second
	// checkFailed is the interval between checks of a device that has failed. A check keeps asking for as long,
	// so a device that is back is found within about a second.
	checkFailed = 5 * time.Second
	// seenFor is how long a BMC that read "on" is known to follow the state of its machine. Restarting a BMC
	// takes longer.
	seenFor = 30 * time.Second
	// maxSlow bounds how often the time of a check is doubled. A BMC that needs more than a second for each
	// answer does not finish in five, and each check that is broken off leaves a session open for a minute. A
	// BMC has four sessions.
	maxSlow = 3
)

// checkInputs is what the result of a check depends on. When it changes, the device is checked at once.
type checkInputs struct {
	device   string // its options
	secret   string // its password files, by stat(2)
	revision uint64
	boot     ids.Boot // of its node
}

// deviceRecord is what this node remembers of a fence device that it may have to use.
type deviceRecord struct {
	checkInputs
	lastCheck    time.Time // when the newest check began
	checking     bool
	ok           bool
	lastOn       time.Time   // when it last read "on"; zero after a failed check
	onInBoot     ids.Boot    // the boot of its node at that time
	answersSince time.Time   // since when every login in this boot was answered; zero if the newest was not
	lastAnswer   time.Time   // when it last answered
	tracksPower  bool        // it read "on" in this boot, and has answered without a gap of seenFor since
	lastFailure  time.Time   // when it last did not answer
	timeouts     int         // checks that were broken off while it answered; each doubles the time of the next one
	refusals     int         // logins refused in a row
	nextLogin    time.Time   // when the next login may be tried, after a refusal
	early        *earlyLogin // the early login under way, if any
	lastEarly    time.Time
}

// due reports whether the device has to be checked now.
func (w *deviceRecord) due(now time.Time, s checkInputs, every time.Duration) bool {
	if !w.ok {
		every = min(every, max(checkFailed, every/5))
	}
	switch {
	case w.checking:
		return false
	case w.refusals > 0:
		return !now.Before(w.nextLogin) || s.device != w.device || s.secret != w.secret
	}
	return s != w.checkInputs || now.Sub(w.lastCheck) >= every
}

// loginResult is how a login at a fence device ended. late means that the time was up while the device was
// answering.
type loginResult struct{ ok, on, refused, late bool }

// noteLogin stores how a login ended. A BMC that refused logins and then stops answering may have blocked this
// address, so the pause stays.
func (w *deviceRecord) noteLogin(now time.Time, s checkInputs, f loginResult) {
	if !f.ok || s.device != w.device || s.boot != w.boot { // a machine that has rebooted may have lost power, and its BMC with it
		w.answersSince = time.Time{}
	}
	if s.device != w.device {
		w.onInBoot, w.timeouts = "", 0
	}
	if f.late {
		w.timeouts = min(w.timeouts+1, maxSlow)
	}
	if f.ok && w.answersSince.IsZero() {
		w.answersSince = now
	}
	w.tracksPower = f.ok && (f.on || w.tracksPower && s.device == w.device && s.boot == w.boot && now.Sub(w.lastAnswer) < seenFor)
	w.checkInputs, w.ok = s, f.ok
	switch {
	case f.ok:
		w.refusals, w.nextLogin = 0, time.Time{}
	case f.refused:
		w.refusals++
	}
	if w.refusals > 0 {
		w.nextLogin = now.Add(call.LoginBackoff(w.refusals))
	}
	if !f.ok {
		w.lastOn, w.lastFailure = time.Time{}, now
		return
	}
	if w.lastAnswer = now; f.on {
		w.lastOn, w.onInBoot = now, s.boot
	}
}

// addTo adds what is known of the device to a use of it with these options.
func (w *deviceRecord) addTo(options string, u device.Params) device.Params {
	if w.device == options {
		u.SeenOn = time.Since(w.lastOn) < seenFor
		u.SeenBoot = w.onInBoot != "" && w.onInBoot == u.Boot
		u.Awake = !w.answersSince.IsZero() && time.Since(w.answersSince) >= device.AwakeFor || w.tracksPower && time.Since(w.lastAnswer) < seenFor
	}
	u.Unsure = !u.SeenOn && !u.Awake
	u.Restarted = w.device == options && !w.lastFailure.IsZero() && time.Since(w.lastFailure) < device.AwakeFor
	return u
}

// loginPause is how long no login may be tried.
func (w *deviceRecord) loginPause(now time.Time) time.Duration {
	if w.refusals == 0 {
		return 0
	}
	return max(w.nextLogin.Sub(now), 1)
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
