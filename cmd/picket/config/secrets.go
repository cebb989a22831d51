package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/picket-ha/picket/consensus/redact"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/devices"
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

	at ast.Node
}

// ipmiPasswordFilePattern matches ipmitool's -f option and captures the path of the password file.
var ipmiPasswordFilePattern = regexp.MustCompile(`(?:^|\s)-f\s*(?:["'](/[^"']+)|(/\S+))`)

// FindSecrets returns the secrets in the text of a cluster or node configuration. It recognizes them by key names
// and patterns, so it also works on a file that this version or this machine would reject, and on unknown kinds
// of resources or devices.
func FindSecrets(text string) (s Secrets) {
	_, s.Files = redact.FindByPattern(text) // This also finds the files that comments mention.
	d := &document{}
	if _, root := d.parse([]byte(text), state.MaxConfigSource, func(string) (any, error) { return nil, nil }); root != nil {
		s.collect(d, root, nil)
	}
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
func (s *Secrets) collect(d *document, n ast.Node, keys []string) {
	switch n := n.(type) {
	case *ast.MappingNode, *ast.MappingValueNode:
		for _, f := range d.readMapping(n, "", "") {
			s.collect(d, f.val, append(slices.Clone(keys), f.name))
		}
	case *ast.SequenceNode:
		var words []string
		for _, item := range n.Values {
			if text, ok := scalarText(item); ok {
				words = append(words, text)
			} else {
				s.collect(d, item, keys)
			}
		}
		// Join the items, because an option and its value are separate arguments.
		s.collectScalar(n, keys, strings.Join(words, " "))
	case *ast.LiteralNode:
		s.collectScalar(n, keys, n.Value.Value)
	default:
		text, _ := scalarText(n)
		s.collectScalar(n, keys, text)
	}
}

func (s *Secrets) collectScalar(n ast.Node, keys []string, text string) {
	if len(keys) == 0 || text == "" {
		return
	}
	name := keys[len(keys)-1]
	if keys[0] == "alerts" && slices.Contains(keys, "webhook") && (name == "webhook" || name == "url") {
		s.WebhookURLs = append(s.WebhookURLs, text)
	}
	switch {
	case name == "file" && len(keys) > 2 && (keys[len(keys)-3] == "params" || keys[len(keys)-3] == "headers"), redact.IsSecretFile(name, text):
		s.Files = append(s.Files, text)
	case redact.IsSecret(name, text):
		s.Values = append(s.Values, SecretValue{Keys: keys, Text: text, at: n})
	case state.IsSecretURL(text):
		s.Values = append(s.Values, SecretValue{Keys: keys, Text: text, Address: true, at: n})
	default:
		found, files := redact.FindByPattern(text)
		s.Files = append(s.Files, files...)
		if m := ipmiPasswordFilePattern.FindStringSubmatch(text); m != nil && name == "ipmitool" {
			s.Files = append(s.Files, m[1]+m[2])
		}
		for _, m := range found {
			// For programs other than ipmitool, -P is a port.
			if m.What != redact.IPMIOption || strings.Contains(name+text, "ipmi") {
				s.Values = append(s.Values, SecretValue{Keys: keys, Text: text[m.From:m.To], at: n})
			}
		}
	}
}

// warnInlineSecrets warns about apparent secrets in the values that picket passes to other programs.
func (r *clusterReader) warnInlineSecrets(root ast.Node) {
	if r.wasInUse {
		return // The warnings of a stored configuration are never displayed.
	}
	var s Secrets
	s.collect(r.document, root, nil)
	r.warnCutPasswords(s.Values)
	for _, v := range slices.CompactFunc(s.Values, func(a, b SecretValue) bool { return a.at == b.at }) {
		name := v.Keys[len(v.Keys)-1]
		fix := "have the program read it from a file of mode 0600"
		switch {
		case v.Keys[0] == "nodes" || slices.Contains(v.Keys, "webhook"):
			continue // The readers of fence devices and webhooks check these values.
		case name == "send":
			fix = "probe something that needs no login, or let a 'command' check read the secret from a file of mode 0600"
		case len(v.Keys) > 1 && v.Keys[len(v.Keys)-2] == "params":
			fix = "write {file: /etc/picket/" + clip(name) + "}, and store the whole value in that file on every node with mode 0600"
		}
		r.warn(v.at, fix, "'%s' appears to contain a secret, which everyone who can see the cluster configuration or status can read", clip(name))
	}
}
