package ipmi

import (
	"context"
	"testing"

	"github.com/bougou/go-ipmi/pkg/types"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
)

// fixedReplyChannel is a commandChannel that returns the same bytes for every command.
type fixedReplyChannel []byte

func (p fixedReplyChannel) sendCommand(context.Context, types.Command, []byte) ([]byte, error) {
	return p, nil
}
func (fixedReplyChannel) Close() {}

// FuzzEventLog checks that any response from a BMC results in either an error or the requested entry.
func FuzzEventLog(f *testing.F) {
	f.Add(uint16(7), []byte("\xff\xff\x07\x00\xea0123456789abc"))
	f.Add(uint16(8), []byte("\xff\xff\x07\x00\xea0123456789abc"))
	f.Add(uint16(FirstEntryID), []byte("\x51\x00\x00"))
	d := New(state.IPMIOpts{Host: "127.0.0.1"}, device.Params{}) // without a password, the device never sends anything
	f.Fuzz(func(t *testing.T, id uint16, answer []byte) {
		l := d.EventLog(false)
		l.conn = fixedReplyChannel(answer)
		defer func() { l.idleTimer.Stop() }()
		r, _, err := l.Entry(t.Context(), id)
		if err == nil && (r != Record(answer[2:]) || id != FirstEntryID && r.ID() != id) {
			t.Errorf("entry %#x: %x", id, r)
		}
		if n, err := l.FreeEntryCount(t.Context()); (call.FaultOf(err) == call.FaultProtocol) != (len(answer) < 5) || n > 0xffff/len(r) {
			t.Errorf("FreeEntries = %d, %v; want a count in range, and FaultProtocol only for a short response", n, err)
		}
	})
}
