package ip

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources/deadline"
)

// An address with a lifetime is removed by the kernel unless a grant of this node's lease extends it (consensus/DESIGN.md,
// "Address expiry"): whatever becomes of this process, nobody extends it then.

// grantPollInterval is the pause between two looks for a newer grant.
const grantPollInterval = 2 * time.Millisecond

// withLifetime adds the lifetime of the address, if it has one, and the time until which the newest grant allows it to
// be set or extended.
func (a *Address) withLifetime(config addrConfig) addrConfig {
	if config.lifetime = a.opt.Lifetime; config.lifetime > 0 && a.opt.GrantedUntil != nil {
		config.notAfter = a.opt.GrantedUntil()
	}
	return config
}

// addWhenGranted sets or extends the address. An expiring one waits for a grant that allows it.
func (a *Address) addWhenGranted(ctx context.Context, l link, config addrConfig) error {
	for {
		err := a.ns.add(l, a.opt.Prefix, a.withLifetime(config))
		if !errors.Is(err, deadline.ErrLate) {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("cannot add %s to %s because this node's lease was not renewed in time: %w", a.opt.Prefix, l.name, ctx.Err())
		case <-time.After(grantPollInterval):
		}
	}
}

// expiredHint explains why another machine may still have an address that should have expired there. It is empty for an
// address that does not expire.
func (a *Address) expiredHint() string {
	if a.opt.Lifetime == 0 {
		return ""
	}
	return "; if that machine is the previous active node, its kernel is hung and has not removed the address: power that machine off"
}

// Extend says that a new grant allows the address to be extended. It does not wait for that.
func (a *Address) Extend() {
	a.announcerMu.Lock()
	defer a.announcerMu.Unlock()
	if a.announcer != nil && a.opt.Lifetime > 0 {
		notify(a.announcer.extendNow)
	}
}

// isExpired reports whether the address has expired for want of a grant. That is no failure: the next grant brings it
// back, unless another node has it by then.
func (v *announcer) isExpired() bool {
	a := v.addr
	return a.opt.Lifetime > 0 && time.Since(v.extendedAt) >= a.opt.Lifetime
}

// extendLifetime gives the address its whole lifetime again, and reports whether it was gone meanwhile. A grant that is too old
// by now extends nothing; the next one will.
func (v *announcer) extendLifetime() (restored bool) {
	a, wasExpired, now := v.addr, v.isExpired(), time.Now()
	config, err := a.currentConfig(v.link)
	if err == nil {
		config.replace = true
		err = a.ns.add(v.link, a.opt.Prefix, a.withLifetime(config))
	}
	switch {
	case err == nil:
		v.extendedAt = now
		return wasExpired
	case !errors.Is(err, deadline.ErrLate):
		a.log.Warn("failed to extend the lifetime of the virtual IP; it will expire", "code", reason.VIPUpdateFailed, "error", err)
	}
	return false
}

// applyLifetime gives an address that is already there its lifetime.
func (a *Address) applyLifetime(ctx context.Context, l link) error {
	config, err := a.currentConfig(l)
	if err != nil {
		return err
	}
	config.replace = true
	return a.addWhenGranted(ctx, l, config)
}

// currentConfig is how the address is to be set beside the other addresses that the node has now.
func (a *Address) currentConfig(l link) (addrConfig, error) {
	all, err := a.ns.cache.get(a.opt.Lifetime)
	if err != nil {
		return addrConfig{}, fmt.Errorf("cannot list the addresses of this node: %w", err)
	}
	return a.configFor(l, all), nil
}
