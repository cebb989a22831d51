package raftnode

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/integration/wait"
)

// TestShutdownWithEntriesWaitingForFSM checks that Shutdown returns while committed entries are waiting for a
// slow FSM, and that waiting for those entries ends too.
func TestShutdownWithEntriesWaitingForFSM(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.bootstrap()
		m := c.members[0]
		gate := make(chan struct{})
		m.fsm.gate.Store(&gate)
		var open []*Pending
		for i := range 30 {
			before := m.node.raft.CommitIndex()
			p, err := m.node.Submit(wait.Context(t, 10*time.Second), fmt.Append(nil, i))
			if err != nil {
				t.Fatal(err)
			}
			open = append(open, p)
			// Each separate commit queues another message for the FSM.
			wait.Until(t, 10*time.Second, "it is committed", func() bool { return m.node.raft.CommitIndex() > before })
		}
		node := m.node
		m.node = nil // The test shuts the node down itself.
		ended := make(chan error, 1)
		go func() { ended <- node.Shutdown() }()
		wait.Until(t, 10*time.Second, "raft ends", func() bool { return node.raft.State() == raft.Shutdown })
		close(gate)
		select {
		case err := <-ended:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(30 * time.Second):
			t.Fatal("the node did not shut down")
		}
		for i, p := range open {
			if _, _, err := p.Wait(t.Context()); err != nil && !errors.Is(err, ErrUnknown) {
				t.Errorf("entry %d: %v", i, err)
			}
		}
	})
}
