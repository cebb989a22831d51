package netlab

import (
	"testing"

	"github.com/picket-ha/picket/integration/tier"
)

// TestReceiveMessageBeforeClose checks that receive returns a message whose sender closes the connection
// immediately afterward, however the two race.
func TestReceiveMessageBeforeClose(t *testing.T) {
	rounds := 2000
	if tier.Slow {
		rounds = 20_000
	}
	for i := range rounds {
		ours, theirs, err := socketpair()
		if err != nil {
			t.Fatal(err)
		}
		c, err := fileToUnixConn(theirs)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			_ = send(c, controlReply{Kind: replyDone}) // the reader detects a failed send
			c.Close()
		}()
		var r controlReply
		if _, err := receive(ours, &r); err != nil || r.Kind != replyDone {
			t.Fatalf("answer %d: %+v, %v", i, r, err)
		}
		ours.Close()
	}
}
