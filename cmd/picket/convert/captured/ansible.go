package captured

import (
	"encoding/base64"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
)

var (
	// adHoc matches the head of what a command has printed on a host; behind it comes all of that with 'ansible -o'.
	adHoc = regexp.MustCompile(`^\S+ \| (?:CHANGED|SUCCESS|success|FAILED!?) \| rc=(-?\d+) (?:>>\s*|\| \(stdout\) ?(.*))$`)
	// result matches the head of any other result, of a task or of a play.
	result = regexp.MustCompile(`^(\S+ \| [A-Z]+!? =>|(ok|changed|fatal|failed|skipping): \[|(TASK|PLAY) \[|PLAY RECAP )`)
	// logged matches what log_path has before the first line of an entry.
	logged  = regexp.MustCompile(`^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d+ p=\d+ u=\S+ +(n=\S+ )?([A-Z]+)?\| +`)
	warning = regexp.MustCompile(`^\[(DEPRECATION )?WARNING\]: `)
	// Keys that hold what was printed or read, as the callbacks for JSON and for YAML write them.
	jsonKey = regexp.MustCompile(`"(?:[\w.]*\.)?(stdout_lines|stdout|msg|content)": ?`)
	yamlKey = regexp.MustCompile(`^( *)(?:[\w.]*\.)?(stdout_lines|stdout|msg|content):(?: +|$)`)
	printed = regexp.MustCompile(`"(?:[\w.]*\.)?stdout(?:_lines)?": ?["\[]|^ *(?:[\w.]*\.)?stdout(?:_lines)?:( |$)`)
	cutOff  = regexp.MustCompile(`^(fatal|failed): \[|^\S+ \| (FAILED|UNREACHABLE)`)
)

// ansible leaves what a task of Ansible's has printed.
func (r *reader) ansible() bool {
	for i, l := range r.Lines {
		r.Lines[i].Text = l.Text[len(logged.FindString(l.Text)):]
	}
	if !r.has(adHoc) && !r.has(result) && !r.has(printed) {
		return false
	}
	var parts [][]Line
	for lines := r.Lines; len(lines) > 0; {
		n := 1 + slices.IndexFunc(lines[1:], func(l Line) bool { return adHoc.MatchString(l.Text) || result.MatchString(l.Text) })
		if n == 0 {
			n = len(lines)
		}
		parts = append(parts, r.outputsOf(lines[:n])...)
		lines = lines[n:]
	}
	first := r.Lines[0]
	lines, ok := r.choose(parts, "output", "keep only the result of one task on one host in the file")
	if ok && len(lines) == 0 {
		return r.refuse(first, "run the task with -v, or print its 'stdout_lines' with the debug module",
			"this Ansible log does not contain the output of a successful command")
	}
	r.Lines = lines
	return ok
}

// outputsOf returns what one result holds. A command that has failed may have printed a part only: that is no output.
func (r *reader) outputsOf(lines []Line) [][]Line {
	m := adHoc.FindStringSubmatch(lines[0].Text)
	switch {
	case cutOff.MatchString(lines[0].Text) || m != nil && m[1] != "0":
		r.skip(lines...)
		return nil
	case m != nil && m[2] != "":
		out, _, _ := strings.Cut(m[2], " (stderr) ")
		return [][]Line{split(lines[0].Number, strings.NewReplacer(`\r`, "", `\n`, "\n").Replace(out))}
	case m != nil:
		return [][]Line{slices.DeleteFunc(slices.Clone(lines[1:]), func(l Line) bool { return warning.MatchString(l.Text) })}
	}
	values := r.jsonValues(lines)
	if len(values) == 0 {
		values = r.yamlValues(lines)
	}
	for _, v := range values["content"] { // of the module slurp
		if text, err := base64.StdEncoding.DecodeString(strings.Join(words(v), "")); err == nil {
			values["stdout"] = append(values["stdout"], split(v[0].Number, strings.ToValidUTF8(string(text), "\ufffd")))
		}
	}
	for _, key := range []string{"stdout_lines", "stdout", "msg"} { // the first has a line of the log for each line
		if len(values[key]) > 0 {
			return values[key]
		}
	}
	return nil
}

const giveWhole = "import the complete log as Ansible wrote it, without wrapping its lines"

// jsonValues are the texts and the lists of texts behind the keys of jsonKey.
func (r *reader) jsonValues(lines []Line) map[string][][]Line {
	var b strings.Builder
	var starts []int
	for _, l := range lines {
		starts = append(starts, b.Len())
		b.WriteString(l.Text + "\n")
	}
	text := b.String()
	lineAt := func(offset int) Line {
		i, _ := slices.BinarySearch(starts, offset+1)
		return lines[i-1]
	}
	values := map[string][][]Line{}
	for _, m := range jsonKey.FindAllStringSubmatchIndex(text, -1) {
		d := json.NewDecoder(strings.NewReader(text[m[1]:]))
		var out []Line
		for list := false; ; {
			t, err := d.Token()
			if err != nil {
				r.refuse(lineAt(m[0]), giveWhole, "the JSON that begins on this line is truncated or invalid")
				return nil
			}
			if s, ok := t.(string); ok {
				out = append(out, split(lineAt(m[1]+int(d.InputOffset())-1).Number, s)...)
			} else if list = !list && t == json.Delim('['); list {
				continue
			}
			if !list {
				break
			}
		}
		if key := text[m[2]:m[3]]; !blank(out) {
			values[key] = append(values[key], out)
		}
	}
	return values
}

// yamlValues are the texts and the lists of texts behind the keys of yamlKey. A log is no document of YAML, so each
// value is cut out by its indentation.
func (r *reader) yamlValues(lines []Line) map[string][][]Line {
	values := map[string][][]Line{}
	for i := 0; i < len(lines); i++ {
		m := yamlKey.FindStringSubmatch(lines[i].Text)
		if m == nil {
			continue
		}
		value := []Line{{lines[i].Number, lines[i].Text[len(m[0]):]}}
		for ; i+1 < len(lines); i++ {
			next := lines[i+1]
			if !next.blank() && !strings.HasPrefix(next.Text, m[1]+" ") && !strings.HasPrefix(next.Text, m[1]+"- ") {
				break
			}
			value = append(value, next)
		}
		if out := r.yamlValue(value); !blank(out) && out[0].Text != "<omitted>" {
			values[m[2]] = append(values[m[2]], out)
		}
	}
	return values
}

// yamlValue reads a scalar, or a list of them.
func (r *reader) yamlValue(value []Line) []Line {
	if !value[0].blank() {
		return r.scalar(value)
	}
	if value = value[1:]; blank(value) {
		return nil
	}
	dash := strings.Repeat(" ", indent(value[0].Text)) + "- "
	var out []Line
	for len(value) > 0 && strings.HasPrefix(value[0].Text, dash) {
		n := 1
		for n < len(value) && !strings.HasPrefix(value[n].Text, dash) {
			n++
		}
		value[0].Text = value[0].Text[len(dash):]
		out, value = append(out, r.scalar(value[:n])...), value[n:]
	}
	return out
}

// scalar reads a literal, a quoted or a plain scalar.
func (r *reader) scalar(value []Line) []Line {
	first := value[0]
	switch {
	case first.Text == "[]":
		return nil
	case strings.HasPrefix(first.Text, "|"):
		body, least := value[1:], -1
		for _, l := range body {
			if !l.blank() && (least < 0 || indent(l.Text) < least) {
				least = indent(l.Text)
			}
		}
		for i, l := range body {
			body[i].Text = l.Text[min(max(least, 0), indent(l.Text)):]
		}
		return body
	case strings.HasPrefix(first.Text, `"`), strings.HasPrefix(first.Text, "'"):
		var b strings.Builder
		for _, l := range value {
			b.WriteString(l.Text + "\n")
		}
		var s string
		if !oneQuoted.MatchString(b.String()) || yaml.Unmarshal([]byte(b.String()), &s) != nil {
			r.refuse(first, giveWhole, "the YAML that begins on this line is truncated or invalid")
		}
		return split(first.Number, s)
	}
	return []Line{{first.Number, strings.Join(words(value), " ")}}
}

// oneQuoted matches one quoted scalar, which leaves the parser of YAML nothing to recurse into.
var oneQuoted = regexp.MustCompile(`(?s)^("([^"\\]|\\.)*"|'([^']|'')*')\s*$`)

func indent(s string) int { return len(s) - len(strings.TrimLeft(s, " ")) }
