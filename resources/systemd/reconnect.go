package systemd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/picket-ha/picket/internal/bounded"
)

// errNoResponse means that systemd did not accept the connection, or that the connection ended during a
// request.
var errNoResponse = errors.New("systemd does not respond")

// reconnectingManager is a Manager that survives the loss of its connection. When systemd re-executes itself
// (systemctl daemon-reexec, run by every systemd upgrade), it closes all connections and briefly accepts none.
// reconnectingManager therefore repeats each request until the context ends. Repeating is safe, because queued
// jobs continue in the meantime and systemd merges a second request for a job with the first.
type reconnectingManager struct {
	dial func(context.Context) (Manager, error)
	conn Manager
}

// connect connects to systemd unless there already is a connection, and retries until ctx ends. If ctx has no
// deadline, it tries only once.
func (l *reconnectingManager) connect(ctx context.Context) (err error) {
	for l.conn == nil {
		if l.conn, err = l.dial(ctx); err == nil {
			return nil
		}
		l.conn = nil
		if errors.Is(err, errNoSystemd) {
			return err
		}
		err = fmt.Errorf("%w: %w", errNoResponse, err)
		if _, hasDeadline := ctx.Deadline(); !hasDeadline {
			return err
		}
		if !bounded.Sleep(ctx, pollInterval/4) {
			return err
		}
	}
	return nil
}

func (l *reconnectingManager) Close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

// retryQuery calls query, reconnecting as necessary, until systemd responds or ctx ends.
func retryQuery[T any](ctx context.Context, l *reconnectingManager, query func(Manager) (T, error)) (v T, err error) {
	for {
		if err := l.connect(ctx); err != nil {
			return v, err
		}
		if v, err = query(l.conn); !errors.Is(err, errNoResponse) || ctx.Err() != nil {
			return v, err
		}
		l.Close()
		if !bounded.Sleep(ctx, pollInterval/4) {
			return v, err
		}
	}
}

// retryRequest is like retryQuery for a request without a result.
func retryRequest(ctx context.Context, l *reconnectingManager, request func(Manager) error) error {
	_, err := retryQuery(ctx, l, func(m Manager) (struct{}, error) { return struct{}{}, request(m) })
	return err
}

func (l *reconnectingManager) Unit(ctx context.Context, name string) (Props, error) {
	return retryQuery(ctx, l, func(m Manager) (Props, error) { return m.Unit(ctx, name) })
}

func (l *reconnectingManager) State(ctx context.Context, name string) (Props, error) {
	return retryQuery(ctx, l, func(m Manager) (Props, error) { return m.State(ctx, name) })
}

func (l *reconnectingManager) Service(ctx context.Context, name string, p *Props) error {
	return retryRequest(ctx, l, func(m Manager) error { return m.Service(ctx, name, p) })
}

func (l *reconnectingManager) Group(ctx context.Context, name string) (group string, main int, err error) {
	group, err = retryQuery(ctx, l, func(m Manager) (group string, err error) {
		group, main, err = m.Group(ctx, name)
		return group, err
	})
	return group, main, err
}

func (l *reconnectingManager) Limits(ctx context.Context, name string) (start, stop time.Duration, err error) {
	both, err := retryQuery(ctx, l, func(m Manager) (both [2]time.Duration, err error) {
		both[0], both[1], err = m.Limits(ctx, name)
		return both, err
	})
	return both[0], both[1], err
}

func (l *reconnectingManager) Start(ctx context.Context, name string) (<-chan string, error) {
	return retryQuery(ctx, l, func(m Manager) (<-chan string, error) { return m.Start(ctx, name) })
}

func (l *reconnectingManager) Stop(ctx context.Context, name, mode string) (<-chan string, error) {
	return retryQuery(ctx, l, func(m Manager) (<-chan string, error) { return m.Stop(ctx, name, mode) })
}

func (l *reconnectingManager) Kill(ctx context.Context, name string) error {
	return retryRequest(ctx, l, func(m Manager) error { return m.Kill(ctx, name) })
}

func (l *reconnectingManager) ResetFailed(ctx context.Context, name string) error {
	return retryRequest(ctx, l, func(m Manager) error { return m.ResetFailed(ctx, name) })
}

func (l *reconnectingManager) Reload(ctx context.Context) error {
	return retryRequest(ctx, l, func(m Manager) error { return m.Reload(ctx) })
}

func (l *reconnectingManager) Stopping(ctx context.Context) (bool, error) {
	return retryQuery(ctx, l, func(m Manager) (bool, error) { return m.Stopping(ctx) })
}
