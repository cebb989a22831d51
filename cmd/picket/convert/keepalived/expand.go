package keepalived

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// reader expands the files of a node as keepalived does (lib/parser.c): comments, conditions, definitions, sequences,
// lists and included files.
type reader struct {
	tree
	id      string // that '@ID' lines are compared with
	include func(at place, pattern string) []text
	defs    map[string]definition
	ids     []string // all that such lines name
	count   int
	full    bool // the limits are reached, and the rest was not read
}

// text is a file.
type text struct {
	name  string
	lines []string
}

// definition is the value of a $NAME, in lines.
type definition []string

// assignment matches a line that defines something.
var assignment = regexp.MustCompile(`^\$([A-Za-z_][A-Za-z0-9_]*)=[ \t]*(.*)$`)

// file reads the lines of a file.
func (r *reader) file(f text, depth int) {
	for i := 0; i < len(f.lines) && !r.full; i++ {
		at := place{f.name, i + 1}
		s, more := decomment(f.lines[i])
		if s == "" {
			continue
		}
		var rest []string
		if bare, ok := r.condition(s); more && (!ok || assignment.MatchString(bare)) {
			for more && i+1 < len(f.lines) && strings.Trim(f.lines[i+1], blanks) != "" {
				i++
				var l string
				l, more = decomment(f.lines[i])
				rest = append(rest, l)
			}
		}
		r.line(at, s, rest, depth)
	}
}

// condition removes '@ID' and '@^ID' from a line. It is not ok if the line is for other nodes.
func (r *reader) condition(s string) (string, bool) {
	for strings.HasPrefix(s, "@") {
		i := strings.IndexAny(s, blanks)
		if i < 0 {
			return "", false
		}
		id, not := strings.CutPrefix(s[1:i], "^")
		if !not && !containsFold(r.ids, id) && id != "" {
			r.ids = append(r.ids, id)
		}
		if strings.EqualFold(id, r.id) == not {
			return "", false
		}
		s = strings.TrimLeft(s[i:], blanks)
	}
	return s, true
}

// line reads one line; rest are further lines of a definition.
func (r *reader) line(at place, s string, rest []string, depth int) {
	if r.count++; r.count > maxLines || depth > maxDepth || len(s) > maxLength {
		if !r.full {
			r.full = true
			r.say(at, "remove any recursive definitions, or import the expanded file",
				"definitions and sequences expand to more than %d lines, or to lines that are too long", maxLines)
		}
		return
	}
	s, ok := r.condition(s)
	if !ok || s == "" {
		return
	}
	if m := assignment.FindStringSubmatch(s); m != nil {
		def := definition{m[2]}
		if len(rest) > 0 {
			if def = append(def, rest...); m[2] == "" {
				def = def[1:]
			}
		}
		r.defs[m[1]] = def
		return
	}
	if strings.HasPrefix(s, "~SEQ") || strings.HasPrefix(s, "~LST") {
		r.repeat(at, s, depth)
		return
	}
	if !strings.Contains(s, "$") || len(r.defs) == 0 {
		r.final(at, s, depth)
		return
	}
	out := r.replace(at, s)
	if len(out) == 1 && out[0] == s {
		r.final(at, s, depth)
		return
	}
	for i, l := range out {
		if m := assignment.FindStringSubmatch(l); m != nil && i+1 < len(out) && strings.HasSuffix(l, `\`) {
			r.line(at, strings.TrimSuffix(l, `\`), out[i+1:], depth+1)
			return
		}
		r.line(at, l, nil, depth+1)
	}
}

// final reads a line in which nothing is left to be replaced.
func (r *reader) final(at place, s string, depth int) {
	word, pattern, _ := strings.Cut(strings.ReplaceAll(s, "\t", " "), " ")
	if !isInclude(word) || pattern == "" {
		r.tree.line(at, s)
		return
	}
	for _, f := range r.include(at, strings.Trim(pattern, `" `)) {
		r.file(f, depth+1)
	}
}

// isInclude reports whether a keyword includes files. A letter behind it says what keepalived takes for an error.
func isInclude(w string) bool {
	rest, ok := strings.CutPrefix(w, "include")
	return ok && (rest == "" || len(rest) == 1 && strings.Contains("rmwba", rest))
}

// uses matches $NAME and ${NAME}.
var uses = regexp.MustCompile(`\$(?:\{([A-Za-z_][A-Za-z0-9_]*)\}|([A-Za-z_][A-Za-z0-9_]*)([ \t,)]|$))`)

// replace replaces the definitions in a line once. Definitions in their values are replaced when the result is read. A
// definition of several lines ends the line that it stands on.
func (r *reader) replace(at place, s string) []string {
	var b strings.Builder
	for {
		m := uses.FindStringSubmatchIndex(s)
		if m == nil {
			return []string{b.String() + s}
		}
		name, end := "", m[1]
		if m[2] >= 0 {
			name = s[m[2]:m[3]]
		} else {
			name, end = s[m[4]:m[5]], m[5]
		}
		def, ok := r.defs[name]
		b.WriteString(s[:m[0]])
		switch {
		case !ok:
			b.WriteString(s[m[0]:end])
		case len(def) > 1:
			if strings.TrimSpace(s[end:]) != "" {
				r.say(at, "move it to a line of its own", "the text after the multi-line definition $%s is ignored", name)
			}
			return append([]string{b.String() + def[0]}, def[1:]...)
		default:
			b.WriteString(def[0])
		}
		if s = s[end:]; b.Len() > maxLength {
			return []string{b.String()}
		}
	}
}

// repeat reads '~SEQ(var, start, step, end) LINE', '~SEQx(...)' and '~LST(var, a, b) LINE'.
func (r *reader) repeat(at place, s string, depth int) {
	head, rest, ok := strings.Cut(s, ")")
	kind, inside, ok2 := strings.Cut(head, "(")
	kind, rest = strings.TrimSpace(kind), strings.TrimSpace(rest)
	names, sets := []string(nil), [][]string(nil)
	if ok && ok2 {
		inside = strings.Join(r.replace(at, inside), " ")
		if strings.HasPrefix(kind, "~SEQ") {
			names, sets = sequence(inside, kind == "~SEQx")
		} else {
			names, sets = listed(inside)
		}
	}
	if len(sets) == 0 {
		r.miss(at, "start the line with ~SEQ(NAME, FIRST, LAST) or ~LST(NAME, VALUE, ...)",
			"%s is not a valid sequence or list", show(head))
		return
	}
	for _, values := range sets {
		for i, n := range names {
			v := ""
			if i < len(values) {
				v = values[i]
			}
			r.defs[n] = definition{v}
		}
		if r.line(at, rest, nil, depth+1); r.full {
			return
		}
	}
}

// sequence gives the values of NAME, FIRST, STEP, LAST, of which STEP and FIRST may be missing.
func sequence(s string, hex bool) ([]string, [][]string) {
	parts := strings.Split(s, ",")
	var n []int64
	for _, p := range parts[1:] {
		v, err := strconv.ParseInt(strings.TrimSpace(p), 0, 32)
		if err != nil {
			return nil, nil
		}
		n = append(n, v)
	}
	var first, step, last int64
	switch len(n) {
	case 1:
		first, step, last = 1, 1, n[0]
		if last < 1 {
			first, step = -1, -1
		}
	case 2:
		first, step, last = n[0], 1, n[1]
		if last < first {
			step = -1
		}
	case 3:
		first, step, last = n[0], n[1], n[2]
	}
	if step == 0 || step > 0 && last < first || step < 0 && last > first {
		return nil, nil
	}
	var out [][]string
	for v := first; (step > 0 && v <= last || step < 0 && v >= last) && len(out) <= maxLines; v += step {
		if hex {
			out = append(out, []string{fmt.Sprintf("%x", v)})
		} else {
			out = append(out, []string{strconv.FormatInt(v, 10)})
		}
	}
	return []string{strings.TrimSpace(parts[0])}, out
}

// listed gives the values of NAME, A, B and of {N, M}, {A, B}, {C, D}.
func listed(s string) ([]string, [][]string) {
	var out [][]string
	for s = strings.TrimSpace(s); s != ""; s = strings.TrimLeft(s, ", \t") {
		item, rest, _ := strings.Cut(s, ",")
		if s[0] == '{' {
			item, rest, _ = strings.Cut(s[1:], "}")
		}
		var set []string
		for v := range strings.SplitSeq(item, ",") {
			set = append(set, strings.TrimSpace(v))
		}
		out, s = append(out, set), rest
	}
	if len(out) < 2 {
		return nil, nil
	}
	return out[0], out[1:]
}

func containsFold(list []string, s string) bool {
	for _, l := range list {
		if strings.EqualFold(l, s) {
			return true
		}
	}
	return false
}
