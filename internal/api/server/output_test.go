package server

import (
	"context"
	"net"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

type failedBackend struct{ *fakeBackend }

func (failedBackend) Why(context.Context, string) (control.Explanation, error) {
	return control.Explanation{FailedActions: []control.FailedAction{{Output: []string{"typo"}}}}, nil
}

func TestOutputNeedsPrivileges(t *testing.T) {
	for peer, lines := range map[Peer]int{{Known: true}: 1, {UID: 1000, Known: true}: 0, {}: 0} {
		c := control.NewClient(startServer(t, failedBackend{&fakeBackend{}}, Options{PeerOf: func(net.Conn) Peer { return peer }}))
		e, err := c.Why(t.Context(), "web")
		if err != nil || len(e.FailedActions[0].Output) != lines {
			t.Errorf("%v: got %+v, %v", peer, e.FailedActions, err)
		}
	}
}
