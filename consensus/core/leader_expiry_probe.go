package core

import "github.com/picket-ha/picket/consensus/ids"

// prepareExpiringGroups asks the next owner of each group whose address deadline has nearly been waited out to probe the
// network for its addresses. If the probe began with the grant, it would add to the outage.
//
// The notice is sent as late as possible, when the former owner should already be silent. If that node does answer, the
// start probes again.
func (d *leader) prepareExpiringGroups() {
	if len(d.planFacts.Lapses) == 0 {
		d.expiryNotices = nil
		return
	}
	sent, free := map[Ready]ids.Node{}, workBudget{maxPrepareNotices, maxAddressesInProgress}
	for _, view := range d.plan.Groups {
		g, to := d.st.Group(view.Name), view.FailoverTarget()
		if to == "" || g.LapseDeadline == 0 {
			continue
		}
		probe := d.probeDuration(g.Name)
		if probe == 0 {
			continue
		}
		if early := g.LapseFor - d.lapseAge(g) - probe - prepareMargin; early > 0 {
			d.wakeAt(d.now + early)
			continue
		}
		if !free.admit(g.Held) {
			continue
		}
		notice := Ready{g.Name, g.Epoch}
		if sent[notice] = to; d.expiryNotices[notice] != to {
			d.emit(Send{to, Message{Ready: &notice}})
		}
	}
	d.expiryNotices = sent
}
