package cli

import (
	"bytes"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

var colorEscapePattern = regexp.MustCompile("\x1b\\[[0-9;]*m")

// TestColorize checks that colors do not change the text, that they are reset at the end of each line, and that
// external text cannot inject them.
func TestColorize(t *testing.T) {
	hostile := cannedStatus()
	hostile.Groups[0].Reason.Text = "\x01red\x05 \x1b[31mred"
	hostile.Conditions[0].Text = "\x02a\nb"
	for _, s := range []string{renderStatus(withHeadlines(hostile), testTime(1), false), renderWhy(cannedWhy(), testTime(60)), renderDevices(hostile.Nodes),
		renderEvent(control.Event{Code: "FENCE_UNPROVEN", Text: "\x01\x1b[1m"})} {
		s = fitToWidth(s, defaultWidth)
		plain := colorize(s, nil)
		for _, p := range []palette{colors256, consoleColors} {
			painted := colorize(s, p)
			if colorEscapePattern.ReplaceAllString(painted, "") != plain || !colorEscapePattern.MatchString(painted) {
				t.Errorf("colours change the text:\n%q\n%q", painted, plain)
			}
			for _, l := range strings.Split(painted, "\n") {
				codes := colorEscapePattern.FindAllString(l, -1)
				for i, c := range codes {
					if (i%2 == 1) != (c == "\x1b[0m") || len(codes)%2 == 1 {
						t.Fatalf("a color is not reset by the end of its line: %q", l)
					}
				}
			}
		}
		if strings.ContainsAny(plain, "\x01\x02\x03\x04\x05\x1b") {
			t.Errorf("the plain text still contains color marks: %q", plain)
		}
	}
}

// TestColorContrast checks the contrast of every color on white and on black, as WCAG 2.1 defines it. It
// requires 3 for bold text, and 4.4 (nearly the standard's 4.5) for other text.
func TestColorContrast(t *testing.T) {
	linear := func(v int) float64 { return math.Pow((float64(v)/255+0.055)/1.055, 2.4) }
	for mark, sgr := range colors256 {
		if sgr == "1" {
			continue // bold, in the terminal's default color
		}
		_, number, _ := strings.Cut(sgr, "38;5;")
		n, err := strconv.Atoi(number)
		if err != nil || n < 16 || n > 255 {
			t.Fatalf("mark %d: %s is not one of the theme-independent colors 16 to 255", mark, sgr)
		}
		var luminance float64
		if n >= 232 {
			luminance = linear(8 + 10*(n-232))
		} else {
			step := []int{0, 95, 135, 175, 215, 255}
			luminance = 0.2126*linear(step[(n-16)/36]) + 0.7152*linear(step[(n-16)/6%6]) + 0.0722*linear(step[(n-16)%6])
		}
		want := 4.4
		if strings.HasPrefix(sgr, "1;") {
			want = 3
		}
		if black, white := (luminance+0.05)/0.05, 1.05/(luminance+0.05); black < want || white < want {
			t.Errorf("mark %d: contrast %.1f on black, %.1f on white", mark, black, white)
		}
	}
}

// TestColorSelection checks how the terminal, the environment and --color select the colors of "picket status".
func TestColorSelection(t *testing.T) {
	_, sock := serveFakeDaemon(t, control.StateOK)
	for _, c := range []struct {
		name     string
		env      map[string]string
		terminal bool
		args     []string
		want     string // SGR parameters of the word OK
	}{
		{"a terminal", nil, true, nil, "38;5;28"},
		{"a console", map[string]string{"TERM": "linux"}, true, nil, "32"},
		{"a pipe", nil, false, nil, ""},
		{"NO_COLOR", map[string]string{"NO_COLOR": "1"}, true, nil, ""},
		{"NO_COLOR that is empty", map[string]string{"NO_COLOR": ""}, true, nil, "38;5;28"},
		{"a dumb terminal", map[string]string{"TERM": "dumb"}, true, nil, ""},
		{"CLICOLOR_FORCE", map[string]string{"CLICOLOR_FORCE": "1"}, false, nil, "38;5;28"},
		{"CLICOLOR_FORCE=0", map[string]string{"CLICOLOR_FORCE": "0"}, false, nil, ""},
		{"--color always", map[string]string{"NO_COLOR": "1"}, false, []string{"--color=always"}, "38;5;28"},
		{"--color never", map[string]string{"CLICOLOR_FORCE": "1"}, true, []string{"--color=never"}, ""},
		{"JSON", nil, true, []string{"--json", "--color=always"}, ""},
	} {
		var out, stderr bytes.Buffer
		r := newRunner(strings.NewReader(""), &out, &stderr, Hooks{})
		r.stdoutIsTerminal = func() bool { return c.terminal }
		r.getenv = func(name string) string {
			if v, ok := c.env[name]; ok || name != "TERM" {
				return v
			}
			return "xterm-256color"
		}
		r.run(t.Context(), append([]string{"--socket", sock, "status"}, c.args...))
		if want := "\x1b[" + c.want + "mOK\x1b[0m"; c.want != "" && !strings.Contains(out.String(), want) ||
			c.want == "" && strings.Contains(out.String(), "\x1b") || out.Len() == 0 {
			t.Errorf("%s: want %q: %q %s", c.name, c.want, out.String(), stderr.String())
		}
	}
	var out, stderr bytes.Buffer
	if code := Run(t.Context(), []string{"status", "--color", "pink"}, strings.NewReader(""), &out, &stderr, Hooks{}); code != 2 ||
		!strings.Contains(stderr.String(), "must be one of auto, always, never") {
		t.Errorf("exit %d: %s", code, stderr.String())
	}
}
