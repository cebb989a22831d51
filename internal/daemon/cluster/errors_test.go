package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
)

// TestRemoteErrorClass checks that a leader that is stopping or busy does not cause an internal error, and that
// the class shows whether something may have changed.
func TestRemoteErrorClass(t *testing.T) {
	for _, c := range []struct {
		says error
		want control.Class
	}{
		{EncodeRemoteError(fmt.Errorf("look: %w", context.Canceled)), control.ClassUnknown},
		{EncodeRemoteError(context.DeadlineExceeded), control.ClassUnknown},
		{&mesh.RemoteError{Code: mesh.CodeBusy, Msg: "node1 is busy"}, control.ClassUnavailable},
		{EncodeRemoteError(errors.New("a bug")), control.ClassInternal},
	} {
		var re *mesh.RemoteError
		var e *control.Error
		if !errors.As(c.says, &re) || !errors.As(DecodeRemoteError(re), &e) || e.Class != c.want {
			t.Errorf("%v: %+v, want class %s", c.says, e, c.want)
		}
	}
}
