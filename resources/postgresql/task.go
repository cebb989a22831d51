package postgresql

import (
	"context"
	"time"

	"github.com/picket-ha/picket/resources"
)

// task is a function that runs in the background. value and err are valid once isDone reports true.
type task[T any] struct {
	cancel context.CancelFunc
	done   chan struct{}
	value  T
	err    error
}

// startTask runs work in a new goroutine, and triggers Tend when it returns.
func startTask[T any](c resources.Cluster, work func(context.Context) (T, error)) *task[T] {
	ctx, cancel := context.WithCancel(context.Background())
	t := &task[T]{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer c.Wake()
		defer close(t.done)
		defer cancel()
		t.value, t.err = work(ctx)
	}()
	return t
}

func (t *task[T]) isDone() bool {
	select {
	case <-t.done:
		return true
	default:
		return false
	}
}

// stop cancels the task and waits briefly for its programs to exit. It does nothing if t is nil.
func (t *task[T]) stop() {
	if t != nil {
		t.cancel()
		select {
		case <-t.done:
		case <-time.After(idleTimeout):
		}
	}
}

// periodic repeats a function in the background, so that Tend never waits for it.
type periodic[T any] struct {
	running *task[T]
	endedAt time.Time
	result  T
}

// poll returns the latest result, which is the zero value at first. It starts work if the previous run ended at least
// interval ago, and passes it the result of that run.
func (p *periodic[T]) poll(c resources.Cluster, interval time.Duration, work func(ctx context.Context, previous T) T) T {
	if p.running != nil && p.running.isDone() {
		p.result, p.running, p.endedAt = p.running.value, nil, time.Now()
	}
	if previous := p.result; p.running == nil && time.Since(p.endedAt) >= interval {
		p.running = startTask(c, func(ctx context.Context) (T, error) { return work(ctx, previous), nil })
	}
	return p.result
}

// stop cancels the current run and discards the latest result.
func (p *periodic[T]) stop() {
	p.running.stop()
	*p = periodic[T]{}
}
