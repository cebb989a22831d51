package ip

import (
	"context"
	"net"
	"sync"
	"time"
)

// preparationMaxAge is how long the result of a Prepare counts after it stopped listening. A later start asks again.
const preparationMaxAge = 250 * time.Millisecond

// preparation is a probe that began before its start. After it has found nobody it listens for whoever announces the
// address, until the start uses its result or its time is over.
type preparation struct {
	done       chan struct{} // closed when there is an answer
	cancel     context.CancelFunc
	formerMACs []net.HardwareAddr // of the machine that gives the address up; set before answered is closed

	mu        sync.Mutex
	err       error
	listener  *listener // nil if nobody has to be listened for
	stoppedAt time.Time // when it stopped listening; zero while it listens
}

// Prepare begins the duplicate-address probe in the background, while the former owner still serves the address or this
// node waits for its lease. The probe configures nothing and claims nothing. A Start soon after uses a good result;
// otherwise it asks again itself. Prepare never blocks, and ends with its context.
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
	if !a.beginPreparation(p) {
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
		defer v.close() // closing a packet socket takes some ten milliseconds: nobody waits for it
		if a.opt.FormerMACs != nil {
			v.formerMACs = a.opt.FormerMACs(ctx)
			p.formerMACs = v.formerMACs
		}
		v.probeAndListen(ctx, p)
	}()
}

// newProber makes an announcer, if the interface may have the address.
func (a *Address) newProber() (*announcer, error) {
	l, err := a.linkForStart()
	if err != nil {
		return nil, err
	}
	return newAnnouncer(a, l)
}

// beginPreparation makes p the newest probe, unless the one before it is under way or has a good result.
func (a *Address) beginPreparation(p *preparation) bool {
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

// probeAndListen probes, and then listens for whoever has the address until the context ends.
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

// isAddressFree reports whether nobody had the address, nor announced it since.
func (p *preparation) isAddressFree() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err == nil && (p.listener == nil || !p.listener.sawConflict.Load()) && (p.stoppedAt.IsZero() || time.Since(p.stoppedAt) < preparationMaxAge)
}

// awaitPreparation waits for the newest Prepare, if there is one, and reports whether nobody has the address. former is the
// machine that had it when Prepare asked.
func (a *Address) awaitPreparation(ctx context.Context) (free bool, former []net.HardwareAddr) {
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

// cancelPreparation ends a preparation that no start has used. Under load it may have begun after its start: what it
// heard while this node had the address says nothing to the next start.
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
