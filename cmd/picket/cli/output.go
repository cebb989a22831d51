package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/internal/display"
)

// notef prints one sanitized line to stderr.
func (r *runner) notef(format string, args ...any) {
	fmt.Fprintln(r.stderr, display.Printable(fmt.Sprintf(format, args...)))
}

// prompt prints question to stderr and reads one line from stdin.
func (r *runner) prompt(question string) (string, error) {
	fmt.Fprint(r.stderr, question)
	line, err := callUntilCanceled(r.ctx, func() (string, error) { return r.promptReader.ReadString('\n') })
	if line != "" {
		err = nil // Accept a final line that has no newline.
	}
	return strings.TrimSpace(line), err
}

// printText writes s to stdout. It wraps hanging lines to the output width, and converts marks to colors if
// colors are enabled.
func (r *runner) printText(s string) {
	if s != "" && !strings.HasSuffix(s, "\n") {
		s += "\n"
	}
	io.WriteString(r.stdout, colorize(fitToWidth(s, r.outputWidth()), r.selectPalette()))
}

// printResult prints v as JSON if asJSON is set, and text otherwise.
func (r *runner) printResult(asJSON bool, v any, text string) error {
	if asJSON {
		return r.printJSON(v)
	}
	r.printText(text)
	return nil
}

func (r *runner) printJSON(v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	r.printText(string(b))
	r.printedJSON = true
	return nil
}

func addJSONFlag(cmd *cobra.Command, v *bool) {
	cmd.Flags().BoolVar(v, "json", false, "print JSON (a stable format to which fields are only added)")
}
