package convert

import (
	"net/mail"
	"strings"
)

// MaxRecipients is the maximum number of alert recipients in a cluster configuration.
const MaxRecipients = 32

// Mail is an entry of 'alerts' that sends email.
type Mail struct {
	To           []string
	From, Server string   // "" for the defaults
	Groups       []string // groups to send alerts about; empty for all groups and nodes
}

// Keys returns the YAML keys of the entry.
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
		mail = Pair{Key: "mail", Value: YAMLFlowMap(value...), YAML: true}
	}
	if len(m.Groups) == 0 {
		return []Pair{mail}
	}
	return []Pair{mail, ListPair("groups", m.Groups)}
}

// MailAddress returns s as an email address that a cluster configuration accepts, or "" if s is invalid. If
// local is true, the mail server runs on the node itself, so a bare user name is accepted and gets the domain
// localhost.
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
