package convert

import (
	"path"
	"regexp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// drbdDevice matches the names that DRBD and its rules for udev give: /dev/drbd0, /dev/drbd_r0, /dev/drbd/by-res/r0.
var drbdDevice = regexp.MustCompile(`^/dev/drbd(\d+$|_[^/]+$|/)`)

// OnDRBD reports whether a device is one of DRBD's.
func OnDRBD(device string) bool { return drbdDevice.MatchString(path.Clean(device)) }

// Promoted makes a resource of a kind that picket replicates itself.
func Promoted(kind, name string) Resource {
	return Resource{
		Keys: []Pair{{Key: kind, Value: name}},
		Conf: state.ResourceConfig{ID: ids.Resource(kind + ":" + name), Copies: state.Promoted},
	}
}

// DRBD makes a resource of one of DRBD. Its name is "" where the configuration has none.
func (l *Log) DRBD(file string, line int, name string) Resource {
	if name != "" && name != "all" {
		return Promoted("drbd", name)
	}
	const add = "write one such entry for each resource of 'drbdadm sh-resources'"
	l.Lost(file, line, add, "no resource of DRBD is named: r0 is assumed, and no other becomes primary")
	r := Promoted("drbd", "r0")
	r.Keys[0].Note = add
	return r
}

// Unpromoted notes a device of DRBD whose resource the configuration does not name.
func (l *Log) Unpromoted(file string, line int, device string) {
	l.Unserved = append(l.Unserved, Show(device))
	l.Lost(file, line, "write 'drbd: RESOURCE' before it, with the name that 'drbdadm sh-resources' has for it",
		"the resource of DRBD behind %s is not named: it could be used on a node that has old data", Show(device))
}

// has reports whether a resource of the group has a key.
func (g Group) has(key string) bool {
	return slices.ContainsFunc(g.Resources, func(r Resource) bool {
		return slices.ContainsFunc(r.Keys, func(p Pair) bool { return p.Key == key })
	})
}

// has reports whether a resource of any group has a key.
func (r Result) has(key string) bool {
	return slices.ContainsFunc(r.Groups, func(g Group) bool { return g.has(key) })
}

// drbdFiles is what resources/drbd asks of DRBD's files. drbdadm reads a handler anew at each call, so they must not
// change while the other cluster manager relies on its own.
const drbdFiles = "on every node, in /etc/drbd.d: write handlers { fence-peer \"/usr/bin/picket drbd fence-peer\"; } " +
	"and net { protocol C; }; with DRBD 8.4 also disk { fencing resource-and-stonith; }, " +
	"with DRBD 9 net { fencing resource-and-stonith; } and options { auto-promote no; }. " +
	"Take out the handlers that call crm-fence-peer, crm-unfence-peer or drbd-peer-outdater, and what else the dry run has named"

// handOver is what replicated data needs before the other cluster manager ends, and between that and the apply.
func (r Result) handOver() (before, after []string) {
	if r.has("drbd") {
		before = append(before, "see that 'drbdadm dstate all' says UpToDate/UpToDate of each resource, on every node")
		after = append(after, drbdFiles, "on every node: systemctl disable drbd (without --now): picket brings DRBD up itself")
	}
	if r.has("postgresql") { // they stand behind the line that reads picket's file
		after = append(after, "on every node, take out of postgresql.conf the lines that end in 'added by pgsql RA', and "+
			"primary_conninfo and synchronous_standby_names: they would overrule picket's. Do not reload or restart it")
	}
	if r.has("postgresql") || r.has("promote") {
		before = append(before, "see that one node is the primary of each replicated service, and that all others have caught up")
	}
	return before, after
}
