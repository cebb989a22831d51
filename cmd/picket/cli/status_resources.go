package cli

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/display"
)

// maxResources is the number of virtual IPs, and of other resources, that a row lists without --all.
const maxResources = 8

// resourceLines returns the lines that follow a row of the group table: the virtual IPs, the other resources, and the
// failing resources. A row that stands for several groups has the lists of all of them.
func resourceLines(groups []control.GroupStatus, all bool) string {
	var addresses, others, failing []string
	for _, g := range groups {
		addresses = append(addresses, g.Addresses...)
		for _, r := range g.Resources {
			if r.Kind != "ip" {
				others = append(others, r.ID)
			}
			if !isFailing(r) {
				continue
			}
			if len(groups) > 1 {
				failing = append(failing, r.ID)
			} else {
				failing = append(failing, failureText(r))
			}
		}
	}
	var b strings.Builder
	line := func(label string, items []string, separator string) {
		if len(items) == 0 {
			return
		}
		text := display.Line(strings.Join(items, separator))
		if more := len(items) - maxResources; more > 1 && !all {
			text = display.Line(strings.Join(items[:maxResources], separator)) + fmt.Sprintf(" and %d more (picket status --all)", more)
		}
		b.WriteString(hangingLine("  "+label+strings.Repeat(" ", len("virtual IP  ")-displayWidth(label)), text))
	}
	line(faint("virtual IP"), addresses, ", ")
	line(faint("resources"), others, ", ")
	line(markAsCritical("FAILED"), failing, "; ")
	return b.String()
}

func isFailing(r control.ResourceStatus) bool { return r.Failure != nil || r.State == "failed" }

// failureText names a failing resource, with its node and its error if they are known.
func failureText(r control.ResourceStatus) string {
	name, text := r.ID, r.Text
	if f := r.Failure; f != nil {
		name += " on " + f.Node
		if f.Text != "" {
			text = f.Text
		}
	}
	if text == "" {
		return name
	}
	return name + ": " + text
}
