package heartbeat

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/cmd/picket/convert/internal/words"
)

// scriptMail is the script that sends a mail when the resources of a line start and stop.
const scriptMail = "MailTo"

// maxAlerts is how many entries 'alerts' may have.
const maxAlerts = 16

// mailEntry is a word of haresources that calls scriptMail. Recipients have commas between them.
type mailEntry struct {
	line int
	to   string
}

// recordMailTo notes a word that calls scriptMail. It reports whether it is one.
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

// buildAlerts makes entries of alerts: each address is in one, and addresses that are told of the same groups share one.
func (im *importer) buildAlerts() {
	var order []string
	groupsByAddress := map[string][]string{}
	for _, g := range slices.Concat(im.groups, im.mailOnly) {
		names := im.alertGroups(g)
		for _, n := range g.mailEntries {
			if n.to == "" {
				im.Dropped("haresources", n.line, "", "%s has no recipient", scriptMail)
				continue
			}
			if len(names) == 0 {
				im.Dropped("haresources", n.line, "",
					"%s::%s was not imported, because its node has no group to send alerts about", scriptMail, printable(n.to))
				continue
			}
			for _, a := range im.validRecipients(n, len(order) == 0) {
				if groupsByAddress[a] == nil && len(order) == convert.MaxRecipients {
					im.Todo("haresources", n.line, "use a mailing list or an alias on your mail server",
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
			im.Todo("haresources", 0, "add the address to an existing entry of 'alerts'",
				"%s: 'alerts' accepts at most %d entries, so %s was not imported", scriptMail, maxAlerts, a)
		}
	}
}

// alertGroups are the groups that the mails of a line are about. If the line has nothing else, these are all groups of
// its node, since Heartbeat took over all lines of a node together.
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

// validRecipients are the addresses of a notice that a cluster file can have.
func (im *importer) validRecipients(n mailEntry, first bool) []string {
	var out []string
	for s := range strings.SplitSeq(n.to, ",") {
		a := convert.MailAddress(s, true)
		if a == "" {
			im.Todo("haresources", n.line, "add it to 'alerts' in the form admin@example.org",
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
		im.Mapped("haresources", n.line, fix,
			"%s becomes an entry in 'alerts': picket emails %s when the group has a problem and when it recovers, but "+
				"not after a manual move",
			scriptMail, convert.PrintableN(convert.JoinAnd(out), 200))
	}
	return out
}
