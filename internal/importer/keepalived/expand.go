package keepalived

import (
	"fmt"
	"iter"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// expander preprocesses the files of a node as keepalived does (lib/parser.c), and passes the resulting lines
// to its tree. It handles comments, conditions, definitions, sequences, lists and included files.
type expander struct {
	tree
	nodeID       string // ID that '@ID' conditions are compared with
	include      func(at position, pattern string) iter.Seq[configFile]
	defs         map[string]definition
	mentionedIDs []string        // all IDs that appear in conditions
	isMentioned  map[string]bool // mentionedIDs in lower case
	isStopped    bool            // a limit has ended the expansion
	lineCount    int
	byteCount    int
	log          *convert.Log // receives the error for an exceeded limit
}

// configFile is a decoded configuration file.
type configFile struct {
	name  string
	lines []string
}

// definition holds the lines of the value of a $NAME parameter.
type definition []string

// assignment matches a line that defines a parameter, as in $NAME=VALUE.
var assignment = lazyregexp.New(`^\$([A-Za-z_][A-Za-z0-9_]*)=[ \t]*(.*)$`)

// expandFile expands all lines of f. depth is the current nesting depth, which maxDepth limits.
func (r *expander) expandFile(f configFile, depth int) {
	for i := 0; i < len(f.lines); i++ {
		at := position{f.name, i + 1}
		s, more := stripComment(f.lines[i])
		if !r.countBytes(at, 1+len(f.lines[i])-len(s)) { // expandLine counts the rest.
			return
		}
		if s == "" {
			continue
		}
		var rest []string
		if bare, ok := r.applyNodeConditions(s); more && (!ok || assignment.MatchString(bare)) {
			for more && i+1 < len(f.lines) && strings.Trim(f.lines[i+1], blanks) != "" {
				i++
				var l string
				l, more = stripComment(f.lines[i])
				rest = append(rest, l)
				r.byteCount += len(f.lines[i])
			}
		}
		r.expandLine(at, s, rest, depth)
	}
}

// applyNodeConditions removes the leading '@ID' and '@^ID' conditions from a line. It returns false if the line
// does not apply to this node.
func (r *expander) applyNodeConditions(s string) (string, bool) {
	for strings.HasPrefix(s, "@") {
		i := strings.IndexAny(s, blanks)
		if i < 0 {
			return "", false
		}
		id, not := strings.CutPrefix(s[1:i], "^")
		if key := strings.ToLower(id); !not && !r.isMentioned[key] && id != "" {
			r.isMentioned[key] = true
			r.mentionedIDs = append(r.mentionedIDs, id)
		}
		if strings.EqualFold(id, r.nodeID) == not {
			return "", false
		}
		s = strings.TrimLeft(s[i:], blanks)
	}
	return s, true
}

// expandLine expands one line. If the line is a definition, rest holds its continuation lines.
func (r *expander) expandLine(at position, s string, rest []string, depth int) {
	if !r.countLine(at, s, depth) {
		return
	}
	s, ok := r.applyNodeConditions(s)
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
		r.expandRepetition(at, s, depth)
		return
	}
	if !strings.Contains(s, "$") || len(r.defs) == 0 {
		r.includeOrAddLine(at, s, depth)
		return
	}
	out := r.substitute(at, s)
	if len(out) == 1 && out[0] == s {
		r.includeOrAddLine(at, s, depth)
		return
	}
	for i, l := range out {
		if m := assignment.FindStringSubmatch(l); m != nil && i+1 < len(out) && strings.HasSuffix(l, `\`) {
			r.expandLine(at, strings.TrimSuffix(l, `\`), out[i+1:], depth+1)
			return
		}
		r.expandLine(at, l, nil, depth+1)
	}
}

// includeOrAddLine handles a fully expanded line: it either expands the files that the line includes or adds the line
// to the tree.
func (r *expander) includeOrAddLine(at position, s string, depth int) {
	word, pattern, _ := strings.Cut(strings.ReplaceAll(s, "\t", " "), " ")
	if !isInclude(word) || pattern == "" {
		if !r.log.IsOversized() { // Otherwise lines are only counted, because too many have another exit code.
			r.tree.addLine(at, s)
			r.checkTree(at)
		}
		return
	}
	for f := range r.include(at, strings.Trim(pattern, `" `)) {
		r.expandFile(f, depth+1)
	}
}

// isInclude reports whether w is one of the include keywords. An optional suffix letter selects the conditions
// that keepalived treats as errors.
func isInclude(w string) bool {
	rest, ok := strings.CutPrefix(w, "include")
	return ok && (rest == "" || len(rest) == 1 && strings.Contains("rmwba", rest))
}

// definitionRef matches $NAME and ${NAME}.
var definitionRef = lazyregexp.New(`\$(?:\{([A-Za-z_][A-Za-z0-9_]*)\}|([A-Za-z_][A-Za-z0-9_]*)([ \t,)]|$))`)

// substitute replaces the parameter references in s in a single pass. References within the substituted values
// are replaced when the caller expands the result. A multi-line definition ends the line, and any text after
// the reference is ignored.
func (r *expander) substitute(at position, s string) []string {
	var b strings.Builder
	for {
		m := definitionRef.FindStringSubmatchIndex(s)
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
				r.addProblem(at, "move it to a line of its own", "the text after the multi-line definition $%s is ignored", name)
			}
			return append([]string{b.String() + def[0]}, def[1:]...)
		default:
			b.WriteString(def[0])
		}
		if s = s[end:]; b.Len() > maxLineLength {
			return []string{b.String()}
		}
	}
}

// expandRepetition expands '~SEQ(var, start, step, end) LINE', '~SEQx(...) LINE' and '~LST(var, a, b) LINE'.
func (r *expander) expandRepetition(at position, s string, depth int) {
	head, rest, ok := strings.Cut(s, ")")
	kind, inside, ok2 := strings.Cut(head, "(")
	kind, rest = strings.TrimSpace(kind), strings.TrimSpace(rest)
	names, sets := []string(nil), [][]string(nil)
	if ok && ok2 {
		inside = strings.Join(r.substitute(at, inside), " ")
		if strings.HasPrefix(kind, "~SEQ") {
			names, sets = parseSequence(inside, kind == "~SEQx")
		} else {
			names, sets = parseList(inside)
		}
	}
	if len(sets) == 0 {
		r.addLoss(at, "start the line with ~SEQ(NAME, FIRST, LAST) or ~LST(NAME, VALUE, ...)",
			"%s is not a valid sequence or list", printable(head))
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
		if r.expandLine(at, rest, nil, depth+1); r.isStopped {
			return
		}
	}
}

// parseSequence parses the arguments 'NAME, FIRST, STEP, LAST' of ~SEQ, in which FIRST and STEP are optional.
// It returns the parameter name and its value for each iteration, or nil if the arguments are invalid.
func parseSequence(s string, hex bool) ([]string, [][]string) {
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

// parseList parses the arguments of ~LST, which are either 'NAME, A, B' or '{N, M}, {A, B}, {C, D}'. It returns
// the parameter names and their values for each iteration, or nil if there are no values.
func parseList(s string) ([]string, [][]string) {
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
