package ip

import (
	"context"
	"net"
	"sync"
	"time"
)

// preparationMaxAge is how long the result of Prepare remains valid after it has stopped listening. A later
// start probes again.
const preparationMaxAge = 250 * time.Millisecond

// preparation is a probe that runs ahead of a start. If it finds no conflict, it keeps listening for machines
// that announce the address, until the start uses its result or its context ends.
type preparation struct {
	done   chan struct{} // closed when the probe has a result
	cancel context.CancelFunc
	// formerMACs holds the hardware addresses of the node that is about to release the address. It is set
	// before done is closed.
	formerMACs []net.HardwareAddr

	mu        sync.Mutex
	err       error
	listener  *listener // nil if the probe was skipped or could not begin
	stoppedAt time.Time // when it stopped listening; zero while it listens
}

// Prepare implements resources.Preparer. It begins the duplicate address probe in the background, while the
// previous active node still has the address or this node waits for its lease. The probe neither configures nor
// announces the address. A Start shortly afterward skips its own probe if this one found the address free.
// Prepare does not wait for the probe, which ends with ctx.
func (a *Address) Prepare(ctx context.Context) {
	p := &preparation{done: make(chan struct{})}
	a.mu.Lock()
	if a.closed {
		a.mu.Unlock()
		return
	}
	a.background.Add(1)
	a.mu.Unlock()
	ctx, p.cancel = context.WithCancel(ctx)
	if !a.tryBeginPreparation(p) {
		p.cancel()
		a.background.Done()
		return
	}
	go func() {
		defer a.background.Done()
		defer p.cancel()
		v, err := a.newProber()
		if err != nil {
			p.setResult(nil, err)
			return
		}
		defer v.close() // Closing a packet socket takes about 10 ms, for which Start does not wait.
		if a.opt.FormerMACs != nil {
			v.formerMACs = a.opt.FormerMACs(ctx)
			p.formerMACs = v.formerMACs
		}
		v.probeAndListen(ctx, p)
	}()
}

// newProber returns an announcer for probing, or an error if the address cannot be started on its interface.
func (a *Address) newProber() (*announcer, error) {
	l, err := a.linkForStart()
	if err != nil {
		return nil, err
	}
	return newAnnouncer(a, l)
}

// tryBeginPreparation makes p the current preparation and returns true, unless the previous one is still probing
// or still shows the address as free.
func (a *Address) tryBeginPreparation(p *preparation) bool {
	a.preparationMu.Lock()
	defer a.preparationMu.Unlock()
	if o := a.preparation; o != nil {
		select {
		case <-o.done:
			if o.isAddressFree() {
				return false
			}
			o.cancel()
		default:
			return false
		}
	}
	a.preparation = p
	return true
}

// probeAndListen probes for the address and sets the result of p. If the address is free, it keeps listening
// for conflicts until ctx ends.
func (v *announcer) probeAndListen(ctx context.Context, p *preparation) {
	if v.skipsProbe(v.addr.opt.ProbeWait) {
		p.setResult(nil, nil)
		return
	}
	e, stop, err := v.startListening()
	if err != nil {
		p.setResult(nil, err)
		return
	}
	defer stop()
	v.isPreparing = true
	if err = v.probeWith(ctx, e, v.addr.opt.ProbeWait); err == nil {
		v.socket.resetConflict(e)
	}
	if p.setResult(e, err); err != nil {
		return
	}
	<-ctx.Done()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stoppedAt = time.Now()
}

func (p *preparation) setResult(e *listener, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listener, p.err = e, err
	close(p.done)
}

// isAddressFree reports whether the probe found no conflict, no machine has announced the address since, and
// that result is still recent.
func (p *preparation) isAddressFree() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err == nil && (p.listener == nil || !p.listener.sawConflict.Load()) && (p.stoppedAt.IsZero() || time.Since(p.stoppedAt) < preparationMaxAge)
}

// awaitPreparedProbe consumes the current preparation, if there is one, waits for its result and reports whether
// the address is free. It also returns the hardware addresses of the node that had the address when Prepare
// probed.
func (a *Address) awaitPreparedProbe(ctx context.Context) (free bool, former []net.HardwareAddr) {
	p := a.takePreparation()
	if p == nil {
		return false, nil
	}
	defer p.cancel()
	select {
	case <-p.done:
		return p.isAddressFree(), p.formerMACs
	case <-ctx.Done():
		return false, nil
	}
}

// cancelPreparation discards a preparation that no start has used. Under load, a preparation may begin after
// its start, and what it observed while this node had the address is not valid for the next start.
func (a *Address) cancelPreparation() {
	if p := a.takePreparation(); p != nil {
		p.cancel()
	}
}

func (a *Address) takePreparation() *preparation {
	a.preparationMu.Lock()
	defer a.preparationMu.Unlock()
	p := a.preparation
	a.preparation = nil
	return p
}
