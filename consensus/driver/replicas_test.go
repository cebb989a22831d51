package driver

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

var unknownReport = state.ReplicaReport{Resource: "drbd:r0", Copy: state.Copy{Node: "a", Boot: boot, Is: state.CopyReady}}

func TestCommitReplicaReturnsRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		w.startSingleNode()
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := w.d.CommitReplicaCommand(ctx, unknownReport, w.state().Index); err == nil || !strings.Contains(err.Error(), "drbd:r0") {
			t.Errorf("got %v, want the log's refusal of an unknown resource", err)
		}
	})
}

func TestCommitReplicaWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv(t)
		w.d.Start(w, w, w)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := w.d.CommitReplicaCommand(ctx, unknownReport, 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}
