// Package proctest provides helpers for testing resources that run real programs, which cannot run in virtual
// time.
package proctest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// maxConcurrent limits how many subtests of a Group run at once. Each of them polls the process table, which
// grows with their number.
const maxConcurrent = 6

// A Group runs subtests concurrently, regardless of the -parallel flag. It is for subtests that spend nearly all their
// time waiting.
type Group struct {
	t     *testing.T
	wg    sync.WaitGroup
	slots chan struct{}
}

// NewGroup returns a group of subtests of t. The test must call Wait before it returns.
func NewGroup(t *testing.T) *Group { return &Group{t: t, slots: make(chan struct{}, maxConcurrent)} }

// Run starts f as a subtest, which must not call t.Parallel.
func (g *Group) Run(name string, f func(t *testing.T)) {
	g.wg.Go(func() {
		g.slots <- struct{}{}
		defer func() { <-g.slots }()
		g.t.Run(name, f)
	})
}

// Wait waits for all subtests.
func (g *Group) Wait() { g.wg.Wait() }

// WriteExecutable is like os.WriteFile for a file that will be executed. It keeps other goroutines from forking
// during the write, because their child would hold the file open for writing, and executing the file would then
// fail with ETXTBSY.
func WriteExecutable(name string, data []byte, perm os.FileMode) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(name, data, perm)
}

// A Grace lets a test end the grace period, in which a supervisor waits for a service, independently of the
// operation's deadline. The steps after that period then have ample time. The zero value is ready to use and
// shortens nothing outside of Expire and RunWithGraceUntil.
type Grace struct {
	// RealDeadlines makes operations run against their real timeouts instead. Only make soak sets it.
	RealDeadlines bool

	shorten atomic.Pointer[shortenFunc]
}

type shortenFunc func(context.Context) (context.Context, context.CancelFunc)

// Shorten returns a context that ends with the grace period. Use it as process.Options.ShortenGrace.
func (g *Grace) Shorten(ctx context.Context) (context.Context, context.CancelFunc) {
	if f := g.shorten.Load(); f != nil {
		return (*f)(ctx)
	}
	return context.WithCancel(ctx)
}

// RunWithShortGrace runs op, which is expected to use up its grace period, with that period shortened to 1.5 seconds. The
// result of op must not depend on how much happens in that time. If RealDeadlines is set, the period is not
// shortened and op must finish within timeout.
func (g *Grace) RunWithShortGrace(t *testing.T, timeout time.Duration, op func(context.Context) error) error {
	return g.run(t, timeout, op, func(ctx context.Context) (context.Context, context.CancelFunc) {
		return context.WithTimeout(ctx, 1500*time.Millisecond)
	})
}

// RunWithGraceUntil is like Expire, but the grace period lasts until isOver returns true.
func (g *Grace) RunWithGraceUntil(t *testing.T, timeout time.Duration, isOver func() bool, op func(context.Context) error) error {
	return g.run(t, timeout, op, func(ctx context.Context) (context.Context, context.CancelFunc) {
		ctx, cancel := context.WithCancel(ctx)
		go func() {
			defer cancel()
			for ctx.Err() == nil && !isOver() {
				time.Sleep(20 * time.Millisecond)
			}
		}()
		return ctx, cancel
	})
}

func (g *Grace) run(t *testing.T, timeout time.Duration, op func(context.Context) error, f shortenFunc) error {
	if !g.RealDeadlines {
		timeout = 2 * time.Minute
		g.shorten.Store(&f)
		defer g.shorten.Store(nil)
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	return op(ctx)
}

// IsAlive reports whether the process with the given PID exists and is not a zombie. Sending signal 0 is no
// substitute, because it succeeds for a child that has exited until the test waits for it.
func IsAlive(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !bytes.Contains(stat, []byte(") Z "))
}

// SkipUnlessInstalled skips the test unless all of the programs are installed.
func SkipUnlessInstalled(t *testing.T, programs ...string) {
	t.Helper()
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			t.Skipf("needs %s: %v", p, err)
		}
	}
}
