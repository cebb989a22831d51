package ip

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources/deadline"
)

// The kernel removes an address that has a lifetime unless this node extends it, which requires a lease grant
// (see "Address expiry" in consensus/DESIGN.md). Without grants the address therefore expires, regardless of
// what happens to this process.

// While a start waits for a lease grant, it also tries again at intervals that grow from minGrantPoll to maxGrantPoll, because
// no signal tells it that an interface has become usable.
const (
	minGrantPoll = 2 * time.Millisecond
	maxGrantPoll = 100 * time.Millisecond
)

// configWithLifetime returns config with the address's lifetime, if it has one, and with the deadline until which the
// latest lease grant allows the address to be added or extended on l.
func (a *Address) configWithLifetime(l link, config addrConfig) addrConfig {
	if config.lifetime = a.opt.Lifetime; config.lifetime > 0 && a.opt.GrantedUntil != nil {
		config.notAfter = a.opt.GrantedUntil()
		if a.opt.MayUseInterface != nil && !a.opt.MayUseInterface(l.index) {
			config.notAfter = 0
		}
	}
	return config
}

// addWhenLeaseAllows adds or extends the address. If the address has a lifetime, it waits until a lease grant
// allows that.
func (a *Address) addWhenLeaseAllows(ctx context.Context, l link, config addrConfig) error {
	for poll := minGrantPoll; ; poll = min(4*poll, maxGrantPoll) {
		err := a.ns.addAddress(l, a.opt.Prefix, a.configWithLifetime(l, config))
		if !errors.Is(err, deadline.ErrLate) {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("cannot add %s to %s because this node's lease was not renewed in time: %w", a.opt.Prefix, l.name, ctx.Err())
		case <-a.granted:
		case <-time.After(poll):
		}
	}
}

// expiredHint returns a suffix for a conflict error that explains why another machine may still have an address
// that should have expired. It returns "" if the address has no lifetime. The advice is in parentheses, because the
// status appends "on NODE" with the name of this node, which is not the one to power off.
func (a *Address) expiredHint() string {
	if a.opt.Lifetime == 0 {
		return ""
	}
	return " (if that machine is the previous active node, power it off, because its kernel is hung and has not removed the address)"
}

// Extend signals that a new lease grant allows the address's lifetime to be extended. The extension happens in
// the background.
func (a *Address) Extend() {
	notify(a.granted)
	if h := a.inheritance.Load(); h != nil {
		notify(h.extendNow)
	}
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	if a.announcer != nil && a.opt.Lifetime > 0 {
		notify(a.announcer.extendNow)
	}
}

// isAddressExpired reports whether the address has outlived its lifetime because no lease grant extended it. That is
// not a failure: the next grant restores the address, unless the group has moved to another node by then.
func (v *announcer) isAddressExpired() bool {
	a := v.addr
	return a.opt.Lifetime > 0 && !v.removed && time.Since(v.extendedAt) >= a.opt.Lifetime
}

// extendLifetime resets the lifetime of the address, and reports whether that restored an expired address. If
// the latest grant is already too old, it does nothing and leaves the extension to the next grant.
func (v *announcer) extendLifetime() (restored bool) {
	if v.isStillRemoved() {
		return false
	}
	a, wasExpired, now := v.addr, v.isAddressExpired(), time.Now()
	config, err := a.desiredConfig(v.link)
	if err == nil {
		config.replace, config.extendedAt = true, v.extendedAt
		err = a.ns.addAddress(v.link, a.opt.Prefix, a.configWithLifetime(v.link, config))
	}
	switch {
	case err == nil:
		v.extendedAt, v.extensionFailing = now, false
		a.markOwned(v.link) // The interface may be a new one.
		return wasExpired || v.silenced
	case !errors.Is(err, deadline.ErrLate) && !v.extensionFailing:
		v.extensionFailing = true
		a.log.Warn("failed to extend the lifetime of the virtual IP; it will expire", "code", reason.VIPUpdateFailed, "error", err)
	}
	return false
}

// applyLifetime sets the configured lifetime on an address that is already present.
func (a *Address) applyLifetime(ctx context.Context, l link) error {
	config, err := a.desiredConfig(l)
	if err != nil {
		return err
	}
	config.replace = true
	return a.addWhenLeaseAllows(ctx, l, config)
}

// desiredConfig returns the configuration for the address, given the other addresses that the node has now.
func (a *Address) desiredConfig(l link) (addrConfig, error) {
	all, err := a.ns.ownAddrs.get(a.opt.Lifetime)
	if err != nil {
		return addrConfig{}, fmt.Errorf("cannot list the addresses of this node: %w", err)
	}
	return a.configFor(l, all), nil
}
