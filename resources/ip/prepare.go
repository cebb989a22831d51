package ip

import (
	"context"
	"net"
	"sync"
	"time"
)

// fresh is how long the result of a Prepare counts after it stopped listening. A later start asks again.
const fresh = 250 * time.Millisecond

// preparation is a probe that began before its start. After it has found nobody it listens for whoever announces the
// address, until the start uses its result or its time is over.
type preparation struct {
	answered chan struct{} // closed when there is an answer
	stop     context.CancelFunc
	former   []net.HardwareAddr // of the machine that gives the address up; set before answered is closed

	mu       sync.Mutex
	err      error
	listener *listener // nil if nobody has to be listened for
	until    time.Time // when it stopped listening; zero while it listens
}

// Prepare begins the duplicate-address probe in the background, while the former owner still serves the address or this
// node waits for its lease. The probe configures nothing and claims nothing. A Start soon after uses a good result;
// otherwise it asks again itself. Prepare never blocks, and ends with its context.
func (a *Address) Prepare(ctx context.Context) {
	p := &preparation{answered: make(chan struct{})}
	a.mu.Lock()
	if a.closed {
		a.mu.Unlock()
		return
	}
	a.background.Add(1)
	a.mu.Unlock()
	ctx, p.stop = context.WithCancel(ctx)
	if !a.beginPreparation(p) {
		p.stop()
		a.background.Done()
		return
	}
	go func() {
		defer a.background.Done()
		defer p.stop()
		v, err := a.ready()
		if err != nil {
			p.answer(nil, err)
			return
		}
		defer v.close() // closing a packet socket takes some ten milliseconds: nobody waits for it
		if a.opt.FormerMACs != nil {
			v.former = a.opt.FormerMACs(ctx)
			p.former = v.former
		}
		v.probeAndListen(ctx, p)
	}()
}

// ready makes an announcer, if the interface may have the address.
func (a *Address) ready() (*announcer, error) {
	l, err := a.link()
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
		case <-o.answered:
			if o.good() {
				return false
			}
			o.stop()
		default:
			return false
		}
	}
	a.preparation = p
	return true
}

// probeAndListen probes, and then listens for whoever has the address until the context ends.
func (v *announcer) probeAndListen(ctx context.Context, p *preparation) {
	if v.skipsProbe(v.a.opt.ProbeWait) {
		p.answer(nil, nil)
		return
	}
	e, stop, err := v.startListening()
	if err != nil {
		p.answer(nil, err)
		return
	}
	defer stop()
	if err = v.probeWith(ctx, e, v.a.opt.ProbeWait); err == nil {
		v.socket.resetHeard(e)
	}
	if p.answer(e, err); err != nil {
		return
	}
	<-ctx.Done()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until = time.Now()
}

func (p *preparation) answer(e *listener, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listener, p.err = e, err
	close(p.answered)
}

// good reports whether nobody had the address, nor announced it since.
func (p *preparation) good() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err == nil && (p.listener == nil || !p.listener.heard.Load()) && (p.until.IsZero() || time.Since(p.until) < fresh)
}

// prepared waits for the newest Prepare, if there is one, and reports whether nobody has the address. former is the
// machine that had it when Prepare asked.
func (a *Address) prepared(ctx context.Context) (free bool, former []net.HardwareAddr) {
	p := a.takePreparation()
	if p == nil {
		return false, nil
	}
	defer p.stop()
	select {
	case <-p.answered:
		return p.good(), p.former
	case <-ctx.Done():
		return false, nil
	}
}

// cancelPreparation ends a preparation that no start has used. Under load it may have begun after its start: what it
// heard while this node had the address says nothing to the next start.
func (a *Address) cancelPreparation() {
	if p := a.takePreparation(); p != nil {
		p.stop()
	}
}

func (a *Address) takePreparation() *preparation {
	a.preparationMu.Lock()
	defer a.preparationMu.Unlock()
	p := a.preparation
	a.preparation = nil
	return p
}
