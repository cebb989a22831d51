package convert

import (
	"net/mail"
	"strings"
)

// MaxRecipients is how many recipients the alerts of a cluster file may have.
const MaxRecipients = 32

// Mail is an entry of 'alerts' that sends mail.
type Mail struct {
	To           []string
	From, Server string   // "" for the defaults
	Groups       []string // that it is about; none for all groups and the nodes
}

// Keys are the keys of the entry.
func (m Mail) Keys() []Pair {
	mail := ListPair("mail", m.To)
	if m.From+m.Server != "" {
		value := []Pair{ListPair("to", m.To)}
		if m.From != "" {
			value = append(value, Pair{Key: "from", Value: m.From})
		}
		if m.Server != "" {
			value = append(value, Pair{Key: "server", Value: m.Server})
		}
		mail = Pair{Key: "mail", Value: FlowMap(value...), YAML: true}
	}
	if len(m.Groups) == 0 {
		return []Pair{mail}
	}
	return []Pair{mail, ListPair("groups", m.Groups)}
}

// MailAddress returns an address as a cluster file takes it, or "". local says that the mail server runs on the node
// itself: there the name of a user is enough.
func MailAddress(s string, local bool) string {
	s = strings.Trim(s, `<>"',;`)
	if local && !strings.Contains(s, "@") {
		s += "@localhost"
	}
	a, err := mail.ParseAddress(s)
	isInvalid := func(r rune) bool { return r <= ' ' || r > '~' || r == ',' }
	if err != nil || a.Address != s || len(s) > 254 || strings.ContainsFunc(s, isInvalid) {
		return ""
	}
	return s
}
