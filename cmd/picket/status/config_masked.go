package status

import (
	"context"
	"regexp"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/redact"
)

const secretMask = "***"

// commentPattern captures the text of a YAML comment. It errs toward masking, as for a '#' inside a quoted string.
var commentPattern = regexp.MustCompile(`(?m)(?:^|[\s\p{Zs}\x{feff}"'\]},])#(.*\S)`)

// MaskedConfig is like Config, but masks comments and secrets, and adds the list of revisions. It is meant for the web UI, whose
// users need not have an account on any node.
func (f *Files) MaskedConfig(ctx context.Context, revision uint64) (control.MaskedConfig, error) {
	text, err := f.Config(ctx, revision)
	if err != nil {
		return control.MaskedConfig{}, err
	}
	masked, ok := maskSecrets(text.Source)
	text.Source = masked
	revisions, err := f.ConfigHistory(ctx)
	for _, r := range revisions {
		for i, sentence := range r.Summary {
			found, _ := redact.FindByPattern(sentence)
			r.Summary[i] = redact.Replace(sentence, found, secretMask)
		}
	}
	return control.MaskedConfig{ConfigText: text, Withheld: !ok, Revisions: revisions}, err
}

// maskSecrets masks the comments and secrets in a configuration. It returns "" and false if it cannot locate a secret, because
// the secret is written with escapes or on several lines.
func maskSecrets(source string) (string, bool) {
	found, _ := redact.FindByPattern(source)
	for _, at := range commentPattern.FindAllStringSubmatchIndex(source, -1) {
		found = append(found, redact.Match{From: at[2], To: at[3]})
	}
	for _, v := range config.FindSecrets(source).Values {
		if !strings.Contains(source, v.Text) {
			return "", false
		}
		for end := 0; v.Text != "" && strings.Contains(source[end:], v.Text); {
			from := end + strings.Index(source[end:], v.Text)
			end = from + len(v.Text)
			found = append(found, redact.Match{From: from, To: end})
		}
	}
	return redact.Replace(source, found, secretMask), true
}
