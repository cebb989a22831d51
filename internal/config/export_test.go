package config

import (
	"strings"
)

// Short returns the one-line form of every diagnostic, without source lines. It is intended for logs and
// network responses.
func (e *Errors) Short() string {
	var out []string
	for _, d := range e.Diags {
		out = append(out, d.OneLine())
	}
	return strings.Join(out, "\n")
}
