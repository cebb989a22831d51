package status

import (
	"context"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/api/server"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
)

const secretMask = "***"

// commentPattern captures the text of a YAML comment. It errs toward masking, as for a '#' inside a quoted string.
var commentPattern = lazyregexp.New(`(?m)(?:^|[\s\p{Zs}\x{feff}"'\]},])#(.*\S)`)

// MaskedConfig is like Config, but masks comments and secrets, and adds the list of revisions. It is meant for the web UI, whose
// users need not have an account on any node.
func (f *Files) MaskedConfig(ctx context.Context, revision uint64) (server.MaskedConfig, error) {
	text, err := f.Config(ctx, revision)
	if err != nil {
		return server.MaskedConfig{}, err
	}
	masked, ok := maskSecrets(text.Source, secretMask)
	text.Source = masked
	revisions, err := f.ConfigHistory(ctx)
	for _, r := range revisions {
		for i, sentence := range r.Summary {
			found, _ := redact.FindByPattern(sentence)
			r.Summary[i] = redact.Replace(sentence, found, secretMask)
		}
	}
	return server.MaskedConfig{ConfigText: text, Withheld: !ok, Revisions: revisions}, err
}

// MaskForReaders returns a cluster configuration as users other than root may see it. Only a revision that an older
// version has applied can contain a secret. Its mask is a plain word, so that the text is still valid YAML.
func MaskForReaders(source string) (string, error) {
	if !config.HasInlineSecrets(source) {
		return source, nil
	}
	if masked, ok := maskSecrets(source, "REDACTED"); ok {
		return masked, nil
	}
	return "", control.Refused("", "only root can read this revision, because it contains a secret", "run the command as root, for example with sudo")
}

// maskSecrets masks the comments and secrets in a configuration. It returns "" and false if it cannot locate a secret, because
// the secret is written with escapes or on several lines, or because other settings contain the same text. Masking those too
// would reveal the secret: "/var/lib/***" is easy to complete.
func maskSecrets(source, mark string) (string, bool) {
	var comments []redact.Match
	for _, at := range commentPattern.FindAllStringSubmatchIndex(source, -1) {
		comments = append(comments, redact.Match{From: at[2], To: at[3]})
	}
	found, _ := redact.FindByPattern(source)
	secrets, uses := config.FindSecrets(source), map[string]int{}
	for _, v := range secrets.Values {
		uses[v.Text]++
	}
	settings := redact.Replace(source, comments, "")
	for _, v := range secrets.Values {
		if !strings.Contains(source, v.Text) || !v.Address && len(findAll(settings, v.Text)) > uses[v.Text] {
			return "", false
		}
		found = append(found, findAll(source, v.Text)...)
	}
	for _, url := range secrets.WebhookURLs {
		if !strings.Contains(source, url) {
			return "", false
		}
		for _, m := range findAll(source, url) {
			m.From += len(urlOriginPattern.FindString(url))
			if m.From < m.To {
				found = append(found, m)
			}
		}
	}
	return redact.Replace(source, append(found, comments...), mark), true
}

// urlOriginPattern matches what precedes the path and the query of a URL.
var urlOriginPattern = lazyregexp.New(`^\w+://[^/?#]*/?`)

func findAll(source, text string) (found []redact.Match) {
	for end := 0; text != "" && strings.Contains(source[end:], text); {
		from := end + strings.Index(source[end:], text)
		end = from + len(text)
		found = append(found, redact.Match{From: from, To: end})
	}
	return found
}
