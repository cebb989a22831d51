package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// Lifecycle runs the parts of a node until it ends, and ends them in the reverse order.
type Lifecycle struct {
	// Context ends with it.
	Context   context.Context
	cancel    context.CancelFunc
	fatal     func(error)
	stopped   atomic.Bool
	wg        sync.WaitGroup
	mu        sync.Mutex
	stopHooks []stopHook
}

type stopHook struct {
	name string
	f    func() error
}

// NewLifecycle begins one. fatal is told of a part that ended by itself with an error: nobody would notice otherwise.
func NewLifecycle(fatal func(error)) *Lifecycle {
	l := &Lifecycle{fatal: fatal}
	l.Context, l.cancel = context.WithCancel(context.Background())
	return l
}

// Go runs f until the life ends.
func (l *Lifecycle) Go(name string, f func(ctx context.Context) error) {
	l.wg.Go(func() {
		if err := f(l.Context); err != nil && l.Context.Err() == nil {
			l.fatal(fmt.Errorf("%s: %w", name, err))
		}
	})
}

// OnStop registers what ends something that has begun.
func (l *Lifecycle) OnStop(name string, f func() error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopHooks = append(l.stopHooks, stopHook{name, f})
}

// Stop ends all of it, once.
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
