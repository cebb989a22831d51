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

// notice is a word of haresources that calls scriptMail. Recipients have commas between them.
type notice struct {
	line int
	to   string
}

// mailTo notes a word that calls scriptMail. It reports whether it is one.
func (im *importer) mailTo(g *group, w string) bool {
	script, args := im.parseWord(w)
	if script != scriptMail {
		return false
	}
	list := words.New(args)
	g.notices = append(g.notices, notice{g.line, list.Take(0)})
	im.reportUnusedArguments(g.line, w, list)
	return true
}

// settleMail makes entries of alerts: each address is in one, and addresses that are told of the same groups share one.
func (im *importer) settleMail() {
	var order []string
	about := map[string][]string{}
	for _, g := range slices.Concat(im.groups, im.mailOnly) {
		names := im.groupsAbout(g)
		for _, n := range g.notices {
			if n.to == "" {
				im.Dropped("haresources", n.line, "", "%s has no recipient", scriptMail)
				continue
			}
			if len(names) == 0 {
				im.Dropped("haresources", n.line, "",
					"%s::%s was not imported, because its node has no group to send alerts about", scriptMail, show(n.to))
				continue
			}
			for _, a := range im.recipients(n, len(order) == 0) {
				if about[a] == nil && len(order) == convert.MaxRecipients {
					im.Todo("haresources", n.line, "use a mailing list or an alias on your mail server",
						"%s: picket supports at most %d recipients, so %s was not imported", scriptMail, convert.MaxRecipients, a)
					continue
				}
				if about[a] == nil {
					order = append(order, a)
				}
				about[a] = append(about[a], names...)
			}
		}
	}
	for _, a := range order {
		slices.Sort(about[a])
		groups := slices.Compact(about[a])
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

// groupsAbout are the groups that the mails of a line are about. If the line has nothing else, these are all groups of
// its node, since Heartbeat took over all lines of a node together.
func (im *importer) groupsAbout(g *group) []string {
	if g.name != "" {
		return []string{g.name}
	}
	var names []string
	for _, o := range im.groups {
		if o.node == g.node {
			names = append(names, o.name)
		}
	}
	return names
}

// recipients are the addresses of a notice that a cluster file can have.
func (im *importer) recipients(n notice, first bool) []string {
	var out []string
	for s := range strings.SplitSeq(n.to, ",") {
		a := convert.MailAddress(s, true)
		if a == "" {
			im.Todo("haresources", n.line, "add it to 'alerts' in the form admin@example.org",
				"%s: %s is not a valid email address and was not imported", scriptMail, show(s))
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
