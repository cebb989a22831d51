package machine

import (
	"github.com/picket-ha/picket/internal/netif"
	"github.com/picket-ha/picket/resources"
)

// Announce announces the virtual IPs on an interface to the network again. The cluster configuration may refer
// to the interface by a different name.
//
// It returns at once, because the event loop calls it, and looking up a name waits for the kernel's network configuration
// lock. Calls that are made during that wait share one announcement.
func (r *Resources) Announce(iface string) {
	if _, isPending := r.pendingAnnouncements.LoadOrStore(iface, true); isPending {
		return
	}
	go func() {
		name := r.primaryName(iface)
		r.pendingAnnouncements.Delete(iface)
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, x := range r.instances {
			if a, ok := x.resource.(resources.Announcer); ok {
				a.AnnounceOn(name)
			}
		}
	}()
}

// primaryNameOf returns the primary name of an interface, or iface if it cannot be found.
func primaryNameOf(iface string) string {
	if i, err := netif.ByName(iface); err == nil {
		return i.Name
	}
	return iface
}
