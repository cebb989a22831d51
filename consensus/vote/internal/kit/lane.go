package kit

import (
	"context"
	"fmt"
)

// Lane runs calls into the kernel that nothing can interrupt, one at a time. However long one hangs, it costs one
// thread.
type Lane chan struct{}

// NewLane returns a lane that is free.
func NewLane() Lane { return make(Lane, 1) }

// Run waits for the lane and for f, but not beyond the end of the context: f then goes on by itself.
func Run[T any](ctx context.Context, l Lane, f func() (T, error)) (T, error) {
	var zero, result T
	if err := ctx.Err(); err != nil {
		return zero, err
	}
	select {
	case l <- struct{}{}:
	case <-ctx.Done():
		return zero, fmt.Errorf("an earlier request has not completed (%w)", ctx.Err())
	}
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = f()
		<-l
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return zero, fmt.Errorf("the request timed out (%w)", ctx.Err())
	}
}
