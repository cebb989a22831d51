package kit

import (
	"context"
	"fmt"
)

// Lane serializes system calls that cannot be interrupted. However long a call hangs, the lane ties up only one
// thread.
type Lane chan struct{}

// NewLane returns an idle Lane.
func NewLane() Lane { return make(Lane, 1) }

// Run waits until the lane is idle, calls f and returns its result. If ctx ends first, Run returns an error. A
// call of f that has already started then continues in the background and keeps the lane busy.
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
