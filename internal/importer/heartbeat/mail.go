package heartbeat

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/internal/words"
)

// scriptMail is the script that sends an email when the resources of a line start or stop.
const scriptMail = "MailTo"

// maxAlerts is the maximum number of entries in 'alerts'.
const maxAlerts = 16

// mailEntry is a MailTo resource in haresources. The field to holds its comma-separated recipients.
type mailEntry struct {
	line int
	to   string
}

// recordMailTo reports whether w is a MailTo resource, and if so adds it to g.
func (im *importer) recordMailTo(g *group, w string) bool {
	script, args := im.splitResourceSpec(w)
	if script != scriptMail {
		return false
	}
	list := words.New(args)
	g.mailEntries = append(g.mailEntries, mailEntry{g.line, list.Take(0)})
	im.reportUnusedArguments(g.line, w, list)
	return true
}

// buildAlerts turns the MailTo resources into entries of 'alerts'. Each address appears in one entry, and
// addresses that receive alerts about the same groups share an entry.
func (im *importer) buildAlerts() {
	var order []string
	groupsByAddress := map[string][]string{}
	for _, g := range slices.Concat(im.groups, im.mailOnly) {
		names := im.alertGroups(g)
		for _, n := range g.mailEntries {
			if n.to == "" {
				im.NoteDropped("haresources", n.line, "", "%s has no recipient", scriptMail)
				continue
			}
			if len(names) == 0 {
				im.NoteDropped("haresources", n.line, "",
					"%s::%s was not imported, because its node has no group to send alerts about", scriptMail, printable(n.to))
				continue
			}
			for _, a := range im.validRecipients(n, len(order) == 0) {
				if groupsByAddress[a] == nil && len(order) == convert.MaxRecipients {
					im.NoteTodo("haresources", n.line, "use a mailing list or an alias on your mail server",
						"%s: picket supports at most %d recipients, so %s was not imported", scriptMail, convert.MaxRecipients, a)
					continue
				}
				if groupsByAddress[a] == nil {
					order = append(order, a)
				}
				groupsByAddress[a] = append(groupsByAddress[a], names...)
			}
		}
	}
	for _, a := range order {
		slices.Sort(groupsByAddress[a])
		groups := slices.Compact(groupsByAddress[a])
		same := func(m convert.Mail) bool { return slices.Equal(m.Groups, groups) }
		if i := slices.IndexFunc(im.alerts, same); i >= 0 {
			im.alerts[i].To = append(im.alerts[i].To, a)
		} else if len(im.alerts) < maxAlerts {
			im.alerts = append(im.alerts, convert.Mail{To: []string{a}, Groups: groups})
		} else {
			im.NoteTodo("haresources", 0, "add the address to an existing entry of 'alerts'",
				"%s: 'alerts' accepts at most %d entries, so %s was not imported", scriptMail, maxAlerts, a)
		}
	}
}

// alertGroups returns the names of the groups that the MailTo resources of g refer to. If the line has no other
// resources, it returns all groups of the line's node, because Heartbeat failed over all lines of a node
// together.
func (im *importer) alertGroups(g *group) []string {
	if g.name != "" {
		return []string{g.name}
	}
	var names []string
	for _, o := range im.groups {
		if o.preferredNode == g.preferredNode {
			names = append(names, o.name)
		}
	}
	return names
}

// validRecipients returns the addresses of n that a cluster configuration accepts, and reports the others. If
// first is true, the finding also explains how to set up mail delivery.
func (im *importer) validRecipients(n mailEntry, first bool) []string {
	var out []string
	for s := range strings.SplitSeq(n.to, ",") {
		a := convert.MailAddress(s, true)
		if a == "" {
			im.NoteTodo("haresources", n.line, "add it to 'alerts' in the form admin@example.org",
				"%s: %s is not a valid email address and was not imported", scriptMail, printable(s))
		} else {
			out = append(out, a)
		}
	}
	fix := ""
	if first {
		fix = "run a mail server on each node, or set 'server' in the alert, and then run 'picket alerts test'"
	}
	if len(out) > 0 {
		im.NoteMapped("haresources", n.line, fix,
			"%s becomes an entry in 'alerts': picket emails %s when the group has a problem and when it recovers, but "+
				"not after a manual move",
			scriptMail, convert.PrintableN(display.And(out), 200))
	}
	return out
}
