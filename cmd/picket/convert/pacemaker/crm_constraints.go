package pacemaker

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// scorePrefix reads a word such as 'inf:' or 'Mandatory:', which is a score or a kind.
func scorePrefix(w string) (string, bool) {
	s, ok := strings.CutSuffix(w, ":")
	lower := strings.ToLower(s)
	switch strings.TrimLeft(lower, "+-") {
	case "advisory":
		return "0", ok
	case "inf", "infinity", "mandatory":
		if strings.HasPrefix(s, "-") {
			return "-INFINITY", ok
		}
		return "INFINITY", ok
	}
	return s, ok
}

// location is 'location ID RSC [OPTIONS] {SCORE: NODE | rule ...}'.
func (p *crmParser) location() {
	e := p.root.add(p.line, "rsc_location", "id", p.next())
	if w := p.peek(); w == "{" {
		p.next()
		s := e.add(p.line, "resource_set")
		for len(p.words) > 0 {
			w = p.next()
			if w == "}" {
				break
			}
			if n, v, ok := option(w); ok {
				s.put(p.line, n, v)
			} else if id, role := ref(strings.Trim(w, "()[]")); id != "" {
				s.add(p.line, "resource_ref", "id", id, "role", role)
			}
		}
	} else if len(w) > 2 && w[0] == '/' && w[len(w)-1] == '/' {
		e.put(p.line, "rsc-pattern", p.next()[1:len(w)-1])
	} else {
		e.put(p.line, "rsc", p.next())
	}
	for len(p.words) > 0 {
		w := p.next()
		if s, ok := scorePrefix(w); ok {
			e.put(p.line, "score", s, "node", p.next())
		} else if strings.EqualFold(w, "rule") {
			e.kids = append(e.kids, p.rule())
		} else if n, v, ok := option(strings.TrimPrefix(w, "$")); ok {
			e.put(p.line, n, v)
		} else {
			p.stray = true
		}
	}
}

// unary are operations that take an attribute only.
var unary = []string{"defined", "not_defined"}

// rule is '[$id=..] [$role=..] [SCORE:] EXPRESSION [and|or EXPRESSION]...'.
func (p *crmParser) rule() *elem {
	r := &elem{name: "rule", line: p.line}
	for len(p.words) > 0 {
		w := p.peek()
		if s, ok := scorePrefix(w); ok {
			name := "score"
			if _, err := strconv.Atoi(s); err != nil && !strings.HasSuffix(s, "INFINITY") {
				name = "score-attribute"
			}
			r.put(p.line, name, s)
			p.next()
			break
		}
		n, v, ok := option(strings.TrimPrefix(w, "$"))
		if !ok {
			break
		}
		r.put(p.line, n, v)
		p.next()
	}
	for len(p.words) > 0 && r.get("id-ref") == "" {
		w := p.next()
		switch {
		case w == "date":
			for len(p.words) > 0 && !slices.Contains([]string{"and", "or", "rule"}, p.peek()) && !endsDate(p.peek()) {
				p.next()
			}
			r.add(p.line, "date_expression")
		case slices.Contains(unary, w):
			r.add(p.line, "expression", "operation", w, "attribute", p.next())
		default:
			operation := p.next()
			e := r.add(p.line, "expression", "attribute", w, "value", p.next())
			if kind, o, ok := strings.Cut(operation, ":"); ok { // number:gt
				e.put(p.line, "type", kind)
				operation = o
			}
			e.put(p.line, "operation", operation)
			if source, _, ok := strings.Cut(e.get("value"), "{"); ok { // param{NAME}
				e.put(p.line, "value-source", source)
			}
		}
		if w = p.peek(); w != "and" && w != "or" {
			break
		}
		r.put(p.line, "boolean-op", p.next())
	}
	return r
}

// dateParts are the settings that belong to a date.
var dateParts = strings.Fields(
	"start end years months weeks days hours minutes seconds monthdays weekdays yeardays weekyears moon")

// endsDate reports whether a word is a setting of what the rule is for.
func endsDate(w string) bool {
	name, _, ok := option(w)
	return ok && !slices.Contains(dateParts, name)
}

// ref splits RSC:ROLE or RSC:ACTION.
func ref(w string) (id, what string) {
	id, what, _ = strings.Cut(w, ":")
	return id, what
}

func (p *crmParser) colocation() {
	id, s := p.next(), "INFINITY"
	if v, ok := scorePrefix(p.peek()); ok {
		s = v
		p.next()
	}
	e := p.root.add(p.line, "rsc_colocation", "id", id, "score", s)
	if isPair(p.words) {
		a, aRole := ref(p.next())
		b, bRole := ref(p.next())
		e.put(p.line, "rsc", a, "rsc-role", aRole, "with-rsc", b, "with-rsc-role", bRole)
	}
	p.refs(e, "role")
}

func (p *crmParser) order() {
	e := p.root.add(p.line, "rsc_order", "id", p.next())
	if v, ok := scorePrefix(p.peek()); ok {
		name := "kind"
		if _, err := strconv.Atoi(v); err == nil || strings.HasSuffix(v, "INFINITY") {
			name = "score"
		}
		e.put(p.line, name, v)
		p.next()
	}
	if isPair(p.words) {
		a, aDoes := ref(p.next())
		b, bDoes := ref(p.next())
		e.put(p.line, "first", a, "first-action", aDoes, "then", b, "then-action", bDoes)
	}
	p.refs(e, "action")
}

// isPair reports whether two resources follow, and no set.
func isPair(w []string) bool {
	n := 0
	for _, x := range w {
		if strings.ContainsAny(x, "()[]") {
			return false
		}
		if !strings.Contains(x, "=") {
			n++
		}
	}
	return n == 2
}

var brackets = strings.NewReplacer("(", " ( ", ")", " ) ", "[", " [ ", "]", " ] ")

// refs reads resource sets and the options behind them. Brackets are around resources without an order; of those in
// square ones any will do.
func (p *crmParser) refs(e *elem, what string) {
	p.words = strings.Fields(brackets.Replace(strings.Join(p.words, " ")))
	var s *elem
	open := false
	for len(p.words) > 0 {
		w := p.next()
		switch w {
		case "(", "[", ")", "]":
			open = w == "(" || w == "["
			s = nil
			if open {
				s = e.add(p.line, "resource_set", "sequential", "false")
			}
			if w == "[" {
				s.put(p.line, "require-all", "false")
			}
			continue
		}
		if n, v, ok := option(w); ok {
			at := e
			if s != nil && (n == "sequential" || n == "require-all") {
				at = s
			}
			at.attrs = slices.Insert(at.attrs, 0, nv{name: n, value: v, line: p.line}) // the last word counts
			continue
		}
		id, does := ref(w)
		if s == nil || !open && s.get(what) != does { // one set has one role
			s = e.add(p.line, "resource_set")
		}
		if does != "" && what != "" && s.get(what) == "" {
			s.put(p.line, what, does)
		}
		member := s.add(p.line, "resource_ref", "id", id)
		if s.get(what) != does { // the set cannot express it, so it is reported as unused
			member.put(p.line, cmp.Or(what, "role"), does)
		}
	}
}
