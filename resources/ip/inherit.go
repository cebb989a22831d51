package ip

import (
	"slices"
	"time"
)

// inheritance extends an expiring address of an earlier process until this process starts or stops it. It neither
// announces the address nor restores it, because that needs the checks of a start.
type inheritance struct {
	addr                *Address
	extendNow, checkNow chan struct{}
	quit, done          chan struct{}

	// The remaining fields belong to the goroutine.
	link       link
	present    bool
	extendedAt time.Time // zero before the first extension
}

// Inherit tells an expiring address that an earlier process may have left it configured. If so, Extend keeps it from expiring
// although it has not been started. Inherit does not block, and must be called at most once, before Start and Stop.
func (a *Address) Inherit() {
	if a.opt.Lifetime == 0 {
		return
	}
	h := &inheritance{addr: a, extendNow: make(chan struct{}, 1), checkNow: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{})}
	a.inheritance.Store(h)
	go h.loop()
}

// endInheritance returns once the inheritance, if there is one, configures nothing more. The caller must hold a.mu.
func (a *Address) endInheritance() {
	if h := a.inheritance.Swap(nil); h != nil {
		close(h.quit)
		<-h.done
	}
}

func (h *inheritance) loop() {
	defer close(h.done)
	for {
		select {
		case <-h.quit:
			return
		case <-h.checkNow:
			h.checkPresence(0)
		case <-h.extendNow:
			h.extendLifetime()
		}
	}
}

func (h *inheritance) mayHaveExpired() bool {
	return time.Since(h.extendedAt) >= h.addr.opt.Lifetime-earlyExpiry
}

// checkPresence determines whether the address is configured as picket would have left it. The earlier process may have
// refused to start it because it is the machine's own, and a permanent address must not be given a lifetime.
func (h *inheritance) checkPresence(maxAge time.Duration) {
	a := h.addr
	h.present = false
	l, err := a.ns.link(a.opt.Interface, maxAge)
	if err != nil {
		return
	}
	found, err := a.ns.findAddrs(maxAge, a.opt.Prefix.Addr())
	if err != nil {
		return
	}
	if removed := len(found) == 0; !removed || !h.mayHaveExpired() {
		a.recordRemoval(removed)
	}
	h.link, h.present = l, slices.ContainsFunc(found, func(f ifAddr) bool {
		return f.index == l.index && f.bits == a.opt.Prefix.Bits() && f.isUsable() && f.hasLifetime()
	})
}

// extendLifetime resets the lifetime of the address if it is present. The next grant repeats an attempt that fails, and the start
// reports a lasting error.
func (h *inheritance) extendLifetime() {
	if !h.present || h.mayHaveExpired() {
		if h.checkPresence(sharedResultMaxAge); !h.present {
			return
		}
	}
	a, now := h.addr, time.Now()
	config, err := a.desiredConfig(h.link)
	if err != nil {
		return
	}
	if config.replace, config.extendedAt = true, h.extendedAt; h.extendedAt.IsZero() {
		config.extendedAt = now.Add(-a.opt.Lifetime) // It may be about to expire, so it precedes the started addresses.
	}
	if a.ns.addAddress(h.link, a.opt.Prefix, a.configWithLifetime(h.link, config)) == nil {
		h.extendedAt = now
	}
}
