package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// Lifecycle runs the components of a node, and stops them in the reverse order of their registration.
type Lifecycle struct {
	// Context is canceled when Stop is called.
	Context   context.Context
	cancel    context.CancelFunc
	fatal     func(error)
	stopped   atomic.Bool
	wg        sync.WaitGroup
	mu        sync.Mutex
	stopHooks []stopHook
}

// stopHook is a function that OnStop has registered.
type stopHook struct {
	name string
	f    func() error
}

// NewLifecycle returns a running Lifecycle. It calls fatal if a component fails before Stop is called, because
// the failure would otherwise go unnoticed.
func NewLifecycle(fatal func(error)) *Lifecycle {
	l := &Lifecycle{fatal: fatal}
	l.Context, l.cancel = context.WithCancel(context.Background())
	return l
}

// Go runs f in a new goroutine with l.Context. The function must return when the context is canceled.
func (l *Lifecycle) Go(name string, f func(ctx context.Context) error) {
	l.wg.Go(func() {
		if err := f(l.Context); err != nil && l.Context.Err() == nil {
			l.fatal(fmt.Errorf("%s: %w", name, err))
		}
	})
}

// OnStop registers a function that stops a component that has been started.
func (l *Lifecycle) OnStop(name string, f func() error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopHooks = append(l.stopHooks, stopHook{name, f})
}

// Stop cancels l.Context, calls the OnStop functions in reverse order and waits for the goroutines of Go. It
// returns the joined errors of the OnStop functions. Later calls return nil immediately.
func (l *Lifecycle) Stop() error {
	if l.stopped.Swap(true) {
		return nil
	}
	l.cancel()
	l.mu.Lock()
	list := l.stopHooks
	l.mu.Unlock()
	var errs []error
	for i := len(list) - 1; i >= 0; i-- {
		if err := list[i].f(); err != nil {
			errs = append(errs, fmt.Errorf("stop %s: %w", list[i].name, err))
		}
	}
	l.wg.Wait()
	return errors.Join(errs...)
}
