package ip

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/deadline"
)

// dadPollInterval is the time between checks on an address whose duplicate address detection the kernel has not
// finished.
const dadPollInterval = 10 * time.Millisecond

// waitForKernelDAD waits until the kernel has finished duplicate address detection for the new address. If the
// kernel found a duplicate, picket sends its own probe to identify the other machine.
func (a *Address) waitForKernelDAD(ctx context.Context, v *announcer, l link, config addrConfig) error {
	t := time.NewTicker(dadPollInterval)
	defer t.Stop()
	for {
		found, err := a.ns.findAddrs(0, a.opt.Prefix.Addr())
		if err != nil {
			return err
		}
		i := slices.IndexFunc(found, func(f ifAddr) bool { return f.index == l.index })
		switch {
		case i < 0:
			return a.missingTentativeError(ctx, v, l)
		case found[i].isUsable():
			return nil
		case found[i].flags&unix.IFA_F_DADFAILED != 0:
			if err := v.probeForConflict(ctx, DefaultProbeWait); err != nil {
				return err
			}
			return fmt.Errorf("%s is already in use by another machine on %s (reported by the kernel's duplicate address detection)",
				a.opt.Prefix.Addr(), l.name)
		}
		if err := a.extendTentative(v, l, config); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("duplicate address detection for %s on %s did not finish in time: %w", a.opt.Prefix.Addr(), l.name, ctx.Err())
		case <-t.C:
		}
	}
}

// extendTentative extends the lifetime of an address that the kernel is still examining, if a new lease grant allows that. The
// detection can take longer than the lifetime, and the announcer extends nothing in the meantime.
func (a *Address) extendTentative(v *announcer, l link, config addrConfig) error {
	if a.opt.Lifetime == 0 {
		return nil
	}
	select {
	case <-a.granted:
	default:
		return nil
	}
	now := time.Now()
	config.replace, config.extendedAt = true, v.extendedAt
	err := a.ns.addAddress(l, a.opt.Prefix, a.configWithLifetime(l, config))
	if errors.Is(err, deadline.ErrLate) {
		return nil
	}
	if err == nil {
		v.extendedAt = now
	}
	return err
}

// missingTentativeError explains why the address has disappeared during duplicate address detection. The kernel marks only a
// permanent address as a duplicate, and deletes one that has a lifetime (addrconf_dad_stop in net/ipv6/addrconf.c).
func (a *Address) missingTentativeError(ctx context.Context, v *announcer, l link) error {
	if a.opt.Lifetime == 0 {
		return fmt.Errorf("%s was removed from %s by another program during duplicate address detection", a.opt.Prefix, l.name)
	}
	expired := time.Since(v.extendedAt) >= a.opt.Lifetime-earlyExpiry
	if err := v.probeForConflict(ctx, DefaultProbeWait); err != nil {
		return err
	}
	if expired {
		return fmt.Errorf("%s expired on %s during duplicate address detection, because this node's lease was not renewed in time", a.opt.Prefix, l.name)
	}
	return fmt.Errorf("%s was removed from %s during duplicate address detection: either the kernel found it on another machine "+
		"(see dmesg), or another program removed it", a.opt.Prefix, l.name)
}
