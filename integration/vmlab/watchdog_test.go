//go:build vm

package vmlab

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// This file checks the kernel behavior that consensus/DESIGN.md relies on, without picket. The timeout Tw is
// watchdogTimeout. Each action that should postpone the reset happens watchdogStep after the previous feed. A
// reset at Tw and a reset at watchdogStep + Tw are therefore more than two seconds apart, which is
// distinguishable even on a busy host.
const (
	watchdogTimeout = 4 * time.Second
	watchdogStep    = 2500 * time.Millisecond
	// watchdogEarlyTolerance allows for a machine's clock running fast relative to the host's, and for the
	// kernel's rounding.
	watchdogEarlyTolerance = watchdogTimeout / 100
	// watchdogLateTolerance limits how late a reset may be reported. It only checks liveness; the actual times
	// are logged.
	watchdogLateTolerance = 30 * time.Second

	softdogDevice       = "/dev/watchdog0"
	uncleanCloseMessage = "watchdog: watchdog0: watchdog did not stop!"
)

// A span bounds an instant on the harness clock: a request was sent at from, and its response arrived at to.
type span struct{ from, to int64 }

// A watchdogTester operates the watchdogs of one machine.
type watchdogTester struct {
	t   testing.TB
	ctx context.Context
	m   *Machine
}

// run sends a request that must succeed, and returns its output and the span in which it ran.
func (d watchdogTester) run(o proto.Request) (string, span) {
	d.t.Helper()
	from := check.Now()
	a, err := d.m.Do(d.ctx, o)
	if err != nil || a.Exit != 0 {
		d.t.Fatalf("%s: %v: %v, exit %d: %s%s", d.m.Name, o.Argv, err, a.Exit, a.Out, a.Err)
	}
	return strings.TrimSpace(string(a.Out)), span{from, check.Now()}
}

// startHolder starts the guest process that holds the watchdog.
func (d watchdogTester) startHolder() {
	d.t.Helper()
	d.run(proto.Request{Argv: []string{"/bin/guest", "ward"}, Detach: true})
	d.run(proto.Request{Argv: []string{"sh", "-c", "while ! test -S /run/ward; do sleep 0.02; done"}})
}

// send sends one command to the holder process.
func (d watchdogTester) send(command ...string) (string, span) {
	d.t.Helper()
	return d.run(proto.Request{Argv: append([]string{"/bin/guest", "tell"}, command...)})
}

// arm starts the holder, opens the device and sets the timeout to Tw. Both operations feed the watchdog.
func (d watchdogTester) arm(device string) span {
	d.t.Helper()
	d.startHolder()
	d.send("open", device)
	got, at := d.send("timeout", "4")
	if got != "4" {
		d.t.Fatalf("%s: the driver set a timeout of %s s, want 4 s", d.m.Name, got)
	}
	return at
}

// killHolder sends SIGKILL to the holder, and waits until its descriptors are closed.
func (d watchdogTester) killHolder() span {
	d.t.Helper()
	_, at := d.run(proto.Request{Argv: []string{"sh", "-c", "p=$(cat /run/ward.pid); kill -9 $p; while test -d /proc/$p/fd && test \"$(ls /proc/$p/fd)\"; do sleep 0.01; done; rm -f /run/ward"}})
	return at
}

// sleepAfter sleeps until the duration wait has passed since the end of s.
func (d watchdogTester) sleepAfter(s span, wait time.Duration) {
	time.Sleep(wait - time.Duration(check.Now()-s.to))
}

// expectReset waits for the watchdog to reset the machine, checks that this happened no earlier than Tw after
// feed, and waits for the next boot.
func (d watchdogTester) expectReset(what string, feed span) {
	d.t.Helper()
	old := d.m.BootID()
	end := feed.to + int64(watchdogTimeout+watchdogLateTolerance)
	for {
		if r := d.resetTimes(feed.from); len(r) > 0 {
			first, last := time.Duration(r[0]-feed.to), time.Duration(r[0]-feed.from)
			d.t.Logf("%s: %s: the reset came %.2f to %.2f s after the event; the watchdog timeout is %v", d.m.Name, what, first.Seconds(), last.Seconds(), watchdogTimeout)
			if last < watchdogTimeout-watchdogEarlyTolerance {
				d.t.Errorf("%s: %s: the reset came at most %v after the event, so the event did not feed the watchdog", d.m.Name, what, last)
			}
			break
		}
		if check.Now() > end {
			d.t.Fatalf("%s: %s: no reset within %v", d.m.Name, what, watchdogTimeout+watchdogLateTolerance)
		}
		time.Sleep(10 * time.Millisecond)
	}
	if _, err := d.m.AwaitBoot(d.ctx, old); err != nil {
		d.t.Fatal(err)
	}
}

func (d watchdogTester) resetTimes(since int64) (out []int64) {
	for _, e := range d.m.HardwareEvents(since) {
		if e.Name == "RESET" {
			out = append(out, e.T)
		}
	}
	return out
}

// expectNoReset checks that the machine is not reset for the duration wait after since.
func (d watchdogTester) expectNoReset(what string, since span, wait time.Duration) {
	d.t.Helper()
	d.sleepAfter(since, wait)
	if r := d.resetTimes(since.from); len(r) > 0 {
		d.t.Errorf("%s: %s: the machine was reset %v later", d.m.Name, what, time.Duration(r[0]-since.from))
	}
}

// TestKernelWatchdog checks Debian's kernel for the behavior on which rule 13 and the bound W in
// consensus/DESIGN.md depend.
func TestKernelWatchdog(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Minute)
	defer cancel()
	l := startLab(t, ctx)
	var wg sync.WaitGroup
	for i, checkFacts := range []func(watchdogTester){checkCloseBehavior, checkFeedBehavior, checkStoredFDPauseAndHang} {
		wg.Go(func() { checkFacts(watchdogTester{t, ctx, l.Machines[i]}) })
	}
	wg.Wait()
}

// checkCloseBehavior checks that a process that exits without the magic close leaves the watchdog running, and
// that this close counts as a feed. The magic close must stop the watchdog, unless nowayout is set.
func checkCloseBehavior(d watchdogTester) {
	d.arm(softdogDevice)
	if a, err := d.m.Exec(d.ctx, "sh", "-c", "exec 3>"+softdogDevice); err != nil || a.Exit == 0 || !strings.Contains(string(a.Err), "busy") {
		d.t.Errorf("%s: second open = %v, exit %d: %s; want EBUSY", d.m.Name, err, a.Exit, a.Err)
	}
	d.send("magic")
	_, closed := d.send("close")
	d.expectNoReset("the magic close", closed, watchdogTimeout+time.Second)
	d.run(proto.Request{Argv: []string{"/bin/guest", "tell", "open", softdogDevice}}) // The device can be opened again.
	_, fed := d.send("timeout", "4")
	priorCount := strings.Count(d.m.ConsoleOutput(), uncleanCloseMessage)
	d.sleepAfter(fed, watchdogStep)
	dead := d.killHolder()
	d.expectReset("kill -9 of the process that held it", dead)
	if n := strings.Count(d.m.ConsoleOutput(), uncleanCloseMessage) - priorCount; n != 1 {
		d.t.Errorf("%s: the console has %d occurrences of %q after kill -9, want 1", d.m.Name, n, uncleanCloseMessage)
	}

	mustExec(d.t, d.ctx, d.m, "rmmod", "softdog")
	mustExec(d.t, d.ctx, d.m, "insmod", "/lib/modules/softdog.ko", "nowayout=1")
	d.arm(softdogDevice)
	d.send("magic")
	_, closed = d.send("close")
	d.expectReset("the magic close with nowayout", closed)
}

// checkFeedBehavior checks that setting the timeout feeds the watchdog, and that opening the device does too,
// unless the watchdog is already running.
func checkFeedBehavior(d watchdogTester) {
	armed := d.arm(softdogDevice)
	d.sleepAfter(armed, watchdogStep)
	_, set := d.send("timeout", "4")
	d.expectReset("setting the timeout", set)

	d.arm(softdogDevice)
	d.send("magic")
	d.send("close")
	_, opened := d.send("open", softdogDevice)
	d.expectReset("opening it while it stands still", opened)

	// Opening a watchdog that an unclean close left running is not a feed, because watchdog_start returns
	// immediately. The new holder must feed it, for example by setting the timeout. The bound W counts the open
	// as a feed, which only makes W longer. A busy host may report the reset too late to be conclusive, so try
	// up to three times.
	for range 3 {
		armed = d.arm(softdogDevice)
		d.sleepAfter(armed, watchdogStep)
		left := d.killHolder()
		d.startHolder()
		d.sleepAfter(left, watchdogStep)
		_, opened = d.send("open", softdogDevice)
		d.expectReset("kill -9, and somebody opens it again", left)
		if r := d.resetTimes(opened.from); len(r) > 0 && time.Duration(r[0]-opened.from) < watchdogTimeout-watchdogEarlyTolerance {
			return
		}
	}
	d.t.Errorf("%s: reopening the running watchdog fed it in all three attempts, but the documentation says that it does not", d.m.Name)
}

// checkStoredFDPauseAndHang checks three facts. If PID 1 holds a duplicate descriptor, SIGKILL does not close
// the device and so does not feed it. A pause by the hypervisor stops softdog too, and the paused time does not
// count. A hardware watchdog resets the machine even if the kernel hangs.
func checkStoredFDPauseAndHang(d watchdogTester) {
	priorCount := strings.Count(d.m.ConsoleOutput(), uncleanCloseMessage)
	armed := d.arm(softdogDevice)
	pid := mustExec(d.t, d.ctx, d.m, "cat", "/run/ward.pid")
	d.run(proto.Request{Keep: softdogDevice, PID: atoi(d.t, pid)})
	d.sleepAfter(armed, watchdogStep)
	dead := d.killHolder()
	d.expectReset("kill -9 while pid 1 holds a duplicate, counted from the feed before it", armed)
	if r := d.resetTimes(armed.from); len(r) > 0 && time.Duration(r[0]-dead.from) > watchdogTimeout-watchdogEarlyTolerance {
		d.t.Errorf("%s: the reset came %v after the kill, so the kill fed the watchdog although PID 1 holds a duplicate descriptor", d.m.Name, time.Duration(r[0]-dead.from))
	}
	if n := strings.Count(d.m.ConsoleOutput(), uncleanCloseMessage) - priorCount; n != 0 {
		d.t.Errorf("%s: the kernel logged %d unclean closes of the watchdog, want 0 because PID 1 holds a duplicate descriptor", d.m.Name, n)
	}

	// No reset may occur during the pause, however long it is. The remainder of Tw runs afterwards.
	const pause = watchdogTimeout + 2*time.Second
	d.startHolder()
	d.send("open", softdogDevice)
	_, fed := d.send("timeout", "4")
	if err := d.m.Pause(); err != nil {
		d.t.Fatal(err)
	}
	d.expectNoReset("paused", fed, pause)
	if err := d.m.Resume(); err != nil {
		d.t.Fatal(err)
	}
	d.expectReset("a feed before a pause of 6 s", span{fed.from + int64(pause), check.Now()})

	mustExec(d.t, d.ctx, d.m, "insmod", "/lib/modules/i6300esb.ko")
	name := mustExec(d.t, d.ctx, d.m, "sh", "-c", "grep -l i6300 /sys/class/watchdog/*/identity | cut -d/ -f5")
	d.startHolder()
	d.send("open", "/dev/"+name)
	_, fed = d.send("timeout", "4")
	mustExec(d.t, d.ctx, d.m, "sh", "-c", "echo 0 > /proc/sys/kernel/panic; echo 1 > /proc/sys/kernel/sysrq")
	// The kernel hangs in its panic, so this request gets no response.
	crash, cancel := context.WithTimeout(d.ctx, time.Second)
	_, _ = d.m.Exec(crash, "sh", "-c", "echo c > /proc/sysrq-trigger")
	cancel()
	d.expectReset("a feed of the i6300esb before the kernel hangs", fed)
}
