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

// inBandTimeout is how long the kernel is waited for.
const inBandTimeout = 2 * time.Second

// inBandChannel is /dev/ipmi0, by which a machine asks its own BMC without a network and without a login.
type inBandChannel struct {
	d   *Device
	mu  sync.Mutex // held while the library waits, which no context ends
	dev openipmi.DeviceBackend
}

// openInBand returns nil where there is no such device, where it does not answer, and where it names another machine.
// One that does not know the question is this machine's all the same.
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
