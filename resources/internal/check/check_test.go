package check

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

var errRefused = errors.New("refused")

// scriptedProber answers each probe according to the next character of results, and repeats the last one: '+' is a
// success, '-' a failure, '?' a probe that cannot be made, and '.' a timeout.
type scriptedProber struct {
	results string
	probes  int
}

func (p *scriptedProber) examine() error { return nil }

func (p *scriptedProber) probe(ctx context.Context, timeout time.Duration) error {
	p.probes++
	switch p.results[min(p.probes, len(p.results))-1] {
	case '-':
		return errRefused
	case '?':
		return unavailableError{errors.New("unreadable")}
	case '.':
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		<-ctx.Done()
		return timeoutError{errors.New("timeout")}
	}
	return nil
}

func scriptedCheck(results string, policy state.HealthCheck) (*check, *scriptedProber) {
	p := &scriptedProber{results: results}
	return &check{conf: state.ResourceConfig{Monitor: 2 * time.Second, MonitorTimeout: 4 * time.Second, Check: &policy}, prober: p}, p
}

func TestStart(t *testing.T) {
	for name, tc := range map[string]struct {
		results      string
		precondition bool
		adopt        bool
		onFail       string
		passes       bool
		took         time.Duration
	}{
		"rise at the interval":          {results: "+", passes: true, took: 4 * time.Second},
		"a slow service is polled":      {results: "--+", passes: true, took: 4*time.Second + 2*startPollInterval},
		"a failure resets the count":    {results: "++-+", passes: true, took: 8*time.Second + startPollInterval},
		"a service that stays down":     {results: "-", took: 10 * time.Second},
		"a precondition does not wait":  {results: "+-+", precondition: true, took: 2 * time.Second},
		"an adopted service is trusted": {results: "-", adopt: true, passes: true},
		"an ignored check never blocks": {results: "-", onFail: state.OnFailIgnore, passes: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := scriptedCheck(tc.results, state.HealthCheck{Rise: 3, Fall: 3, Precondition: tc.precondition})
				c.conf.OnFail = tc.onFail
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				began := time.Now()
				if err := c.Start(ctx, 1, tc.adopt); (err == nil) != tc.passes || time.Since(began) != tc.took {
					t.Errorf("Start returned %v after %v, want passes=%v after %v", err, time.Since(began), tc.passes, tc.took)
				}
			})
		})
	}
}

// An examination has less time than a probe may take, and must not report a slow service as failing.
func TestExamine(t *testing.T) {
	for results, failing := range map[string]bool{"+": false, "-": true, ".": false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			c, _ := scriptedCheck(results, state.HealthCheck{Rise: 1, Fall: 1, Precondition: true})
			if o := c.Examine(ctx); (o != nil) != failing || o != nil && (o.Sure || !o.Failing) {
				t.Errorf("precondition with %q: got %+v", results, o)
			}
			c, p := scriptedCheck(results, state.HealthCheck{Rise: 1, Fall: 1})
			if o := c.Examine(ctx); o != nil || p.probes != 0 {
				t.Errorf("check of a service with %q: got %+v after %d probes", results, o, p.probes)
			}
		})
	}
}

func TestCloneRiseAndFall(t *testing.T) {
	const results, want = "-++--+-?-.+-++", "bbrrrrrrrffffr"
	synctest.Test(t, func(t *testing.T) {
		x, p := scriptedCheck(results, state.HealthCheck{Rise: 2, Fall: 3})
		woken := make(chan struct{})
		c := &clone{check: x, wake: func() { woken <- struct{}{} }, status: undecided}
		letters := map[state.CopyState]string{state.CopyBusy: "b", state.CopyReady: "r", state.CopyFailed: "f"}
		got := ""
		for range results {
			got += letters[c.Tend(t.Context(), resources.View{}).Is]
			c.Tend(t.Context(), resources.View{}) // An early call makes no probe, and arranges for the next one.
			<-woken
		}
		if got != want || p.probes != len(results) {
			t.Errorf("got the states %s after %d probes, want %s", got, p.probes, want)
		}
	})
}

func TestMissingSocketIsNoFailureOfTheService(t *testing.T) {
	for cause, local := range map[error]bool{os.NewSyscallError("socket", syscall.EMFILE): true, os.NewSyscallError("connect", syscall.ECONNREFUSED): false} {
		if err := describeNetworkError(t.Context(), "h:1", time.Second, &net.OpError{Op: "dial", Err: cause}); errors.Is(err, resources.ErrNotAsked) != local {
			t.Errorf("%v: want local=%t", err, local)
		}
	}
}
