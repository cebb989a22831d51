package ipmi

import (
	"context"
	"errors"
	"sync"
	"time"

	openipmi "github.com/bougou/go-ipmi/pkg/open"
	"github.com/bougou/go-ipmi/pkg/types"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
)

// inBandTimeout is how long to wait for the kernel driver to return a response.
const inBandTimeout = 2 * time.Second

// inBandChannel sends commands to this machine's own BMC through /dev/ipmi0, which needs neither a network nor
// a login.
type inBandChannel struct {
	d   *Device
	mu  sync.Mutex // held during a library call, which no context can interrupt
	dev openipmi.DeviceBackend
}

// openInBand opens /dev/ipmi0. It returns nil if the device does not exist, does not answer or reports another
// machine's GUID. A BMC that does not support the GUID command is accepted, because it is necessarily this
// machine's.
func (d *Device) openInBand(ctx context.Context) commandChannel {
	c := &inBandChannel{d: d}
	if c.dev.Connect(ctx, 0) != nil {
		return nil
	}
	b, err := c.sendCommand(ctx, types.CommandGetSystemGUID, nil)
	var refused *types.ResponseError
	unknown := errors.As(err, &refused) && refused.CompletionCode() == types.CodeInvalidCommand
	if unknown || len(b) >= 16 && d.isNodeGUID(fencing.FormatUUID([16]byte(b))) {
		return c
	}
	go c.Close()
	return nil
}

func (c *inBandChannel) sendCommand(ctx context.Context, cmd types.Command, data []byte) ([]byte, error) {
	answer := make(chan []byte, 1)
	c.mu.Lock()
	go func() {
		defer c.mu.Unlock()
		b, _ := c.dev.Send(ctx, &openipmi.Request{NetFn: uint8(cmd.NetFn), Cmd: cmd.ID, Data: data}, inBandTimeout)
		answer <- b
	}()
	var b []byte
	select {
	case b = <-answer:
	case <-ctx.Done():
	}
	switch {
	case len(b) == 0:
		return nil, c.d.errorf(call.FaultTimeout, ctx.Err(), "does not answer through /dev/ipmi0; check it with: ipmitool sel info")
	case b[0] != 0:
		return nil, types.NewResponseError(types.CompletionCode(b[0]), cmd.Name)
	}
	return b[1:], nil
}

func (c *inBandChannel) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.dev.Close(context.Background())
}
