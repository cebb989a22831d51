package cli

import (
	"sort"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/report/headline"
)

func (r *runner) explainCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "explain [CODE]",
		GroupID: "look",
		Short:   "Describe a reason code, or list all codes (needs no daemon)",
		Example: "  picket explain FENCE_UNPROVEN",
		Args:    cobra.MaximumNArgs(1),
		RunE: wrapRunErrors(func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				r.printText(renderCodes(reason.All()))
				return nil
			}
			code := strings.ToUpper(strings.Trim(strings.ReplaceAll(args[0], "-", "_"), "[] "))
			var near []string
			for _, e := range reason.All() {
				if string(e.Code) == code {
					r.printText(renderCode(e))
					return nil
				}
				if code != "" && strings.Contains(string(e.Code), code) {
					near = append(near, string(e.Code))
				}
			}
			if len(near) > 0 {
				return control.Usage("unknown reason code %s; did you mean %s?", code, strings.Join(near[:min(len(near), 5)], ", "))
			}
			return control.Usage("unknown reason code %s; to list all codes, run: picket explain", code)
		}),
	}
}

func severityText(s reason.Severity) string {
	switch s {
	case reason.Critical:
		return markAsCritical("critical") + ": a service is blocked, stopped or at risk"
	case reason.Warning:
		return markAsWarning("warning") + ": redundancy is reduced, but services are not affected"
	}
	return "info: nothing is wrong"
}

func renderCode(e reason.Entry) string {
	var b strings.Builder
	writeLabeled(&b, "code", string(e.Code))
	writeLabeled(&b, "severity", severityText(e.Severity))
	writeLabeled(&b, "meaning", upperPlaceholders(e.Text))
	action := headline.Advice(genericRemedy(e))
	if action == "" {
		action = "no action is needed"
	}
	writeLabeled(&b, "action", action)
	return b.String()
}

// genericRemedy returns the remedy of a code, with each argument in capital letters.
func genericRemedy(e reason.Entry) reason.Remedy {
	r := reason.New(e.Code)
	for _, rest := range strings.Split(e.Action, "{")[1:] {
		key, _, _ := strings.Cut(rest, "}")
		r = r.With(key, strings.ToUpper(key))
	}
	return r.Remedy()
}

func renderCodes(all []reason.Entry) string {
	var b strings.Builder
	var rows [][]string
	for _, e := range all {
		rows = append(rows, []string{string(e.Code), upperPlaceholders(e.Text)})
	}
	sort.Slice(rows, func(i, j int) bool { return rows[i][0] < rows[j][0] })
	writeTable(&b, []string{"code", "meaning"}, rows)
	return b.String()
}

// upperPlaceholders replaces each placeholder in the text of a reason code, such as {node}, with its uppercase
// name, such as NODE.
func upperPlaceholders(s string) string {
	var b strings.Builder
	for {
		i := strings.IndexByte(s, '{')
		j := strings.IndexByte(s, '}')
		if i < 0 || j < i {
			return b.String() + s
		}
		b.WriteString(s[:i] + strings.ToUpper(s[i+1:j]))
		s = s[j+1:]
	}
}
