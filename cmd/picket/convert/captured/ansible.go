package captured

import (
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"

	"github.com/picket-ha/picket/consensus/lazyregexp"
)

var (
	// adHocHeader matches the line that precedes the output of an ad hoc command on one host. With 'ansible
	// -o', the output follows on the same line.
	adHocHeader = compileHinted(`^\S+ \| (?:CHANGED|SUCCESS|success|FAILED!?) \| rc=(-?\d+) (?:>>\s*|\| \(stdout\) ?(.*))$`, " | rc=")
	// resultHeader matches the first line of any other result, of a task or of a play.
	resultHeader = compileHinted(`^(\S+ \| [A-Z]+!? =>|(ok|changed|fatal|failed|skipping): \[|(TASK|PLAY) \[|PLAY RECAP )`,
		" =>", " [", "PLAY RECAP ")
	// logPrefix matches the prefix that Ansible writes before the first line of each entry in its log_path
	// file.
	logPrefix      = compileHinted(`^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d+ p=\d+ u=\S+ +(n=\S+ )?([A-Z]+)?\| +`, " p=")
	ansibleWarning = lazyregexp.New(`^\[(DEPRECATION )?WARNING\]: `)
	// jsonKey and yamlKey match the keys that hold command output or file contents, as Ansible's JSON and YAML
	// callbacks write them.
	jsonKey      = lazyregexp.New(`"(?:[\w.]*\.)?(stdout_lines|stdout|msg|content)": ?`)
	yamlKey      = lazyregexp.New(`^( *)(?:[\w.]*\.)?(stdout_lines|stdout|msg|content):(?: +|$)`)
	stdoutKey    = compileHinted(`"(?:[\w.]*\.)?stdout(?:_lines)?": ?["\[]|^ *(?:[\w.]*\.)?stdout(?:_lines)?:( |$)`, "stdout")
	failedResult = lazyregexp.New(`^(fatal|failed): \[|^\S+ \| (FAILED|UNREACHABLE)`)
)

// extractAnsibleOutput reduces an Ansible log to the output of its task.
func (r *reader) extractAnsibleOutput() bool {
	for i, l := range r.Lines {
		if logPrefix.MatchString(l.Text) {
			r.Lines[i].Text = l.Text[len(logPrefix.FindString(l.Text)):]
		}
	}
	if !r.anyLineMatches(adHocHeader) && !r.anyLineMatches(resultHeader) && !r.anyLineMatches(stdoutKey) {
		return false
	}
	var parts [][]Line
	for lines := r.Lines; len(lines) > 0; {
		n := 1 + slices.IndexFunc(lines[1:], func(l Line) bool { return adHocHeader.MatchString(l.Text) || resultHeader.MatchString(l.Text) })
		if n == 0 {
			n = len(lines)
		}
		parts = append(parts, r.resultOutputs(lines[:n])...)
		lines = lines[n:]
	}
	first := r.Lines[0]
	lines, ok := r.selectConfig(parts, "output", "keep only the result of one task on one host in the file")
	if ok && len(lines) == 0 {
		return r.fail(first, "run the task with -v, or print its 'stdout_lines' with the debug module",
			"this Ansible log does not contain the output of a successful command")
	}
	r.Lines = lines
	return ok
}

// resultOutputs returns the outputs contained in one Ansible result. It ignores a failed command, whose output
// may be incomplete.
func (r *reader) resultOutputs(lines []Line) [][]Line {
	m := adHocHeader.FindStringSubmatch(lines[0].Text)
	switch {
	case failedResult.MatchString(lines[0].Text) || m != nil && m[1] != "0":
		r.recordIgnoredLines(lines...)
		return nil
	case m != nil && m[2] != "":
		out, _, _ := strings.Cut(m[2], " (stderr) ")
		return [][]Line{splitLines(lines[0].Number, strings.NewReplacer(`\r`, "", `\n`, "\n").Replace(out))}
	case m != nil:
		return [][]Line{slices.DeleteFunc(slices.Clone(lines[1:]), func(l Line) bool { return ansibleWarning.MatchString(l.Text) })}
	}
	values := r.jsonValues(lines)
	if len(values) == 0 {
		values = r.yamlValues(lines)
	}
	for _, v := range values["content"] { // from the slurp module
		if text, err := base64.StdEncoding.DecodeString(strings.Join(allWords(v), "")); err == nil {
			values["stdout"] = append(values["stdout"], splitLines(v[0].Number, strings.ToValidUTF8(string(text), "\ufffd")))
		}
	}
	// stdout_lines is preferred because each of its lines is a separate line of the log.
	for _, key := range []string{"stdout_lines", "stdout", "msg"} {
		if len(values[key]) > 0 {
			return values[key]
		}
	}
	return nil
}

const completeLogRemedy = "import the complete log as Ansible wrote it, without wrapping its lines"

// jsonValues returns the strings and string lists that follow the keys matched by jsonKey, indexed by key.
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
				r.fail(lineAt(m[0]), completeLogRemedy, "the JSON that begins on this line is truncated or invalid")
				return nil
			}
			if s, ok := t.(string); ok {
				out = append(out, splitLines(lineAt(m[1]+int(d.InputOffset())-1).Number, s)...)
			} else if list = !list && t == json.Delim('['); list {
				continue
			}
			if !list {
				break
			}
		}
		if key := text[m[2]:m[3]]; !allBlank(out) {
			values[key] = append(values[key], out)
		}
	}
	return values
}

// yamlValues returns the strings and string lists that follow the keys matched by yamlKey, indexed by key. A
// log is not a valid YAML document, so each value is delimited by its indentation.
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
			if !next.isBlank() && !strings.HasPrefix(next.Text, m[1]+" ") && !strings.HasPrefix(next.Text, m[1]+"- ") {
				break
			}
			value = append(value, next)
		}
		if out := r.yamlValue(value); !allBlank(out) && out[0].Text != "<omitted>" {
			values[m[2]] = append(values[m[2]], out)
		}
	}
	return values
}

// yamlValue parses a YAML scalar or a list of scalars.
func (r *reader) yamlValue(value []Line) []Line {
	if !value[0].isBlank() {
		return r.yamlScalar(value)
	}
	if value = value[1:]; allBlank(value) {
		return nil
	}
	dash := strings.Repeat(" ", indentWidth(value[0].Text)) + "- "
	var out []Line
	for len(value) > 0 && strings.HasPrefix(value[0].Text, dash) {
		n := 1
		for n < len(value) && !strings.HasPrefix(value[n].Text, dash) {
			n++
		}
		value[0].Text = value[0].Text[len(dash):]
		out, value = append(out, r.yamlScalar(value[:n])...), value[n:]
	}
	return out
}

// yamlScalar parses a literal, quoted or plain YAML scalar.
func (r *reader) yamlScalar(value []Line) []Line {
	first := value[0]
	switch {
	case first.Text == "[]":
		return nil
	case strings.HasPrefix(first.Text, "|"):
		body, least := value[1:], -1
		for _, l := range body {
			if !l.isBlank() && (least < 0 || indentWidth(l.Text) < least) {
				least = indentWidth(l.Text)
			}
		}
		for i, l := range body {
			body[i].Text = l.Text[min(max(least, 0), indentWidth(l.Text)):]
		}
		return body
	case strings.HasPrefix(first.Text, `"`), strings.HasPrefix(first.Text, "'"):
		var b strings.Builder
		for _, l := range value {
			b.WriteString(l.Text + "\n")
		}
		var s string
		if !quotedScalar.MatchString(b.String()) || yaml.Unmarshal([]byte(b.String()), &s) != nil {
			r.fail(first, completeLogRemedy, "the YAML that begins on this line is truncated or invalid")
		}
		return splitLines(first.Number, s)
	}
	return []Line{{first.Number, strings.Join(allWords(value), " ")}}
}

// quotedScalar matches exactly one quoted scalar. Such input has no nesting that could make the YAML parser
// recurse.
var quotedScalar = lazyregexp.New(`(?s)^("([^"\\]|\\.)*"|'([^']|'')*')\s*$`)

func indentWidth(s string) int { return len(s) - len(strings.TrimLeft(s, " ")) }
