package config

import (
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
)

// Secrets lists the secrets that a configuration file contains or refers to.
type Secrets struct {
	// Files are the paths of files that each hold a secret.
	Files []string
	// Values are the secrets written in the configuration itself.
	Values []SecretValue
	// WebhookURLs are the URLs of all webhooks, because a short token cannot be recognized.
	WebhookURLs []string
}

// SecretValue is a secret written in a configuration file.
type SecretValue struct {
	// Keys is the path of keys that leads to the value, such as groups, db, resources, params, options.
	Keys []string
	Text string
	// Address is true if Text is a webhook URL, in which only the path or the query is secret.
	Address bool

	at *yaml.Node
	// element is the position of the value in its list, starting at 1, or 0 if it is not in a list.
	element int
}

// ipmiPasswordFilePattern matches ipmitool's -f option and captures the path of the password file.
var ipmiPasswordFilePattern = lazyregexp.New(`(?:^|\s)-f\s*(?:["'](/[^"']+)|(/\S+))`)

// FindSecrets returns the secrets in the text of a cluster or node configuration. It recognizes them by key names
// and patterns, so it also works on a file that this version or this machine would reject, and on unknown kinds
// of resources or devices.
func FindSecrets(text string) (s Secrets) {
	_, s.Files = redact.FindByPattern(text) // This also finds the files that comments mention.
	d := &document{wasInUse: true}
	_, root := d.parse([]byte(text), state.MaxConfigSource)
	if root == nil {
		d = &document{wasInUse: true, isLenient: true}
		_, root = d.parse([]byte(text), state.MaxConfigSource)
	}
	s.collect(d, root, nil)
	if c, err := ParseStoredCluster("", []byte(text)); err == nil {
		for _, n := range c.Config.Nodes {
			for _, f := range n.Fence {
				s.Files = append(s.Files, devices.InfoOf(f).Secrets...)
			}
		}
		for _, t := range c.Config.Alerts {
			if t.Webhook != nil && t.Webhook.HasSecretURL() {
				s.Values = append(s.Values, SecretValue{Keys: []string{"alerts", "webhook"}, Text: t.Webhook.URL, Address: true})
			}
		}
	}
	slices.Sort(s.Files)
	s.Files = slices.Compact(s.Files)
	return s
}

// collect adds the secrets in the subtree n to s. keys is the path of keys that leads to n.
func (s *Secrets) collect(d *document, n *yaml.Node, keys []string) {
	switch {
	case isMapping(n):
		for _, f := range d.readMapping(n, "", "") {
			s.collect(d, f.val, append(slices.Clone(keys), f.name))
		}
	case isList(n):
		s.collectList(d, n.Content, keys)
	case !isNull(n):
		s.collectScalar(n, keys, n.Value)
	}
}

// collectList reads the texts in a list as one command line, because an option and its value are separate arguments.
func (s *Secrets) collectList(d *document, items []*yaml.Node, keys []string) {
	if len(keys) == 0 {
		keys = []string{""} // The whole file is a list.
	}
	words, name := make([]string, len(items)), keys[len(keys)-1]
	for i, item := range items {
		text, isText := scalarText(item)
		if words[i] = text; !isText || redact.IsSecret(name, text) || redact.IsSecretFile(name, text) {
			words[i] = "$(" // A shell expansion takes the place of an option's value, and is no secret.
			s.collect(d, item, keys)
		}
	}
	found, files := redact.InArguments(words...)
	s.Files = append(s.Files, files...)
	for _, x := range found {
		s.Values = append(s.Values, SecretValue{Keys: keys, Text: x.Text, at: items[x.Index], element: x.Index + 1})
	}
}

// isFileKey reports whether the path of keys leads to the PATH in {file: PATH}.
func isFileKey(keys []string) bool {
	n := len(keys)
	return n > 2 && keys[n-1] == "file" &&
		(keys[n-3] == "params" || keys[n-3] == "headers" || slices.Contains([]string{"args", "command", "to"}, keys[n-2]))
}

func (s *Secrets) collectScalar(n *yaml.Node, keys []string, text string) {
	if len(keys) == 0 || text == "" {
		return
	}
	name := keys[len(keys)-1]
	if keys[0] == "alerts" && slices.Contains(keys, "webhook") && (name == "webhook" || name == "url") {
		s.WebhookURLs = append(s.WebhookURLs, text)
	}
	if isFileKey(keys) || redact.IsSecretFile(name, text) {
		s.Files = append(s.Files, text)
	}
	switch {
	case redact.IsSecret(name, text):
		s.Values = append(s.Values, SecretValue{Keys: keys, Text: text, at: n})
	case state.IsSecretURL(text):
		s.Values = append(s.Values, SecretValue{Keys: keys, Text: text, Address: true, at: n})
	default:
		if name == "ipmitool" {
			text = name + " " + text
		} else if redact.IsSecretCommand(name) {
			text = name + ": " + text
		}
		found, files := redact.InArguments(text)
		s.Files = append(s.Files, files...)
		if m := ipmiPasswordFilePattern.FindStringSubmatch(text); m != nil && name == "ipmitool" {
			s.Files = append(s.Files, m[1]+m[2])
		}
		for _, x := range found {
			s.Values = append(s.Values, SecretValue{Keys: keys, Text: x.Text, at: n})
		}
	}
}
