package systemd

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// errLost: nobody listens, or the connection ended under the question.
var errLost = errors.New("systemd does not respond")

// reconnecting is a Manager that outlives its connection: systemd that is executed anew (systemctl daemon-reexec, at
// every upgrade of it) ends each one, and accepts none for a moment. Every question is asked again, until the context
// ends. The jobs that were queued go on meanwhile, and a second request for one is merged with it.
type reconnecting struct {
	dial func(context.Context) (Manager, error)
	m    Manager
}

// reach connects, again and again if nobody listens. With a context that never ends it tries once.
func (l *reconnecting) reach(ctx context.Context) (err error) {
	for l.m == nil {
		if l.m, err = l.dial(ctx); err == nil {
			return nil
		}
		l.m = nil
		if errors.Is(err, errNone) {
			return err
		}
		err = fmt.Errorf("%w: %w", errLost, err)
		if _, ends := ctx.Deadline(); !ends {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(poll / 4):
		}
	}
	return nil
}

func (l *reconnecting) Close() {
	if l.m != nil {
		l.m.Close()
		l.m = nil
	}
}

// again asks until systemd answers.
func again[T any](ctx context.Context, l *reconnecting, ask func(Manager) (T, error)) (v T, err error) {
	for {
		if err := l.reach(ctx); err != nil {
			return v, err
		}
		if v, err = ask(l.m); !errors.Is(err, errLost) || ctx.Err() != nil {
			return v, err
		}
		l.Close()
		select {
		case <-ctx.Done():
			return v, err
		case <-time.After(poll / 4):
		}
	}
}

// do is again for requests without a result.
func do(ctx context.Context, l *reconnecting, ask func(Manager) error) error {
	_, err := again(ctx, l, func(m Manager) (struct{}, error) { return struct{}{}, ask(m) })
	return err
}

func (l *reconnecting) Unit(ctx context.Context, name string) (Props, error) {
	return again(ctx, l, func(m Manager) (Props, error) { return m.Unit(ctx, name) })
}

func (l *reconnecting) State(ctx context.Context, name string) (Props, error) {
	return again(ctx, l, func(m Manager) (Props, error) { return m.State(ctx, name) })
}

func (l *reconnecting) Service(ctx context.Context, name string, p *Props) error {
	return do(ctx, l, func(m Manager) error { return m.Service(ctx, name, p) })
}

func (l *reconnecting) Group(ctx context.Context, name string) (group string, main int, err error) {
	group, err = again(ctx, l, func(m Manager) (group string, err error) {
		group, main, err = m.Group(ctx, name)
		return group, err
	})
	return group, main, err
}

func (l *reconnecting) Limits(ctx context.Context, name string) (start, stop time.Duration, err error) {
	both, err := again(ctx, l, func(m Manager) (both [2]time.Duration, err error) {
		both[0], both[1], err = m.Limits(ctx, name)
		return both, err
	})
	return both[0], both[1], err
}

func (l *reconnecting) Start(ctx context.Context, name string) (<-chan string, error) {
	return again(ctx, l, func(m Manager) (<-chan string, error) { return m.Start(ctx, name) })
}

func (l *reconnecting) Stop(ctx context.Context, name, mode string) (<-chan string, error) {
	return again(ctx, l, func(m Manager) (<-chan string, error) { return m.Stop(ctx, name, mode) })
}

func (l *reconnecting) Kill(ctx context.Context, name string) error {
	return do(ctx, l, func(m Manager) error { return m.Kill(ctx, name) })
}

func (l *reconnecting) ResetFailed(ctx context.Context, name string) error {
	return do(ctx, l, func(m Manager) error { return m.ResetFailed(ctx, name) })
}

func (l *reconnecting) Reload(ctx context.Context) error {
	return do(ctx, l, func(m Manager) error { return m.Reload(ctx) })
}

func (l *reconnecting) Stopping(ctx context.Context) (bool, error) {
	return again(ctx, l, func(m Manager) (bool, error) { return m.Stopping(ctx) })
}
