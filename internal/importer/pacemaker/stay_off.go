package pacemaker

import (
	"slices"
	"strings"
)

// auditStayOff reports the settings that kept a fenced node off. Administrators choose that when a node must not return
// unattended, and picket has no equivalent.
func (im *importer) auditStayOff() {
	report := func(settings pairs, owner string) {
		if len(settings) == 0 || !oneOf("off", "poweroff")(settings[0].value) {
			return
		}
		settings.markUsed()
		im.noteLost(settings[0].line, "if a fenced node must not rejoin unattended, run 'systemctl disable picket' on every node, "+
			"and start picket manually after each boot",
			"%s=%s%s kept a fenced node off, but picket powers it on again, and it rejoins the cluster automatically",
			printable(settings[0].name), printable(settings[0].value), owner)
	}
	report(im.cib.properties.effective("fencing-action"), "")
	// Redundant power supplies were once fenced with one pair of devices that switched them off, and another that switched them on.
	if slices.ContainsFunc(im.fenceResources, func(d *resource) bool { return strings.EqualFold(d.params.get("action"), "on") }) {
		return
	}
	for _, d := range im.fenceResources {
		if slices.ContainsFunc(im.nodes, func(n *node) bool {
			return slices.ContainsFunc(n.fenceDevices, func(f fenceDevice) bool { return f.id == d.id })
		}) {
			report(d.params.effective("pcmk_reboot_action", "action", "option"), " of "+printable(d.id))
		}
	}
}
