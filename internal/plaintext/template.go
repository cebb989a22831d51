package plaintext

import (
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// LiteralComment at the end of a line declares that the line is meant exactly as written, although it looks like
// part of a template.
const LiteralComment = "# picket: literal"

var literalComment = lazyregexp.New(`\s+#\s*picket:\s*literal\s*$`)

// CutLiteralComment returns line without a trailing [LiteralComment], and reports whether it had one.
func CutLiteralComment(line string) (rest string, found bool) {
	if strings.Contains(line, "literal") {
		if at := literalComment.FindStringIndex(line); at != nil {
			return line[:at[0]], true
		}
	}
	return line, false
}

// templateExpression matches the syntax of the common template languages. An opening delimiter alone is not
// enough, because it can occur in a random password.
var templateExpression = lazyregexp.New(strings.Join([]string{
	`\{\{.*?\}\}`, `\{\{-?(\s|$)`, // Jinja, Go and Mustache
	`\{%[-+]?\s*[a-z]+\b.*?%\}`, `\{%[-+]?\s+[a-z]+\s`, // Jinja statements
	`<%[-=#\s].*?%>`, `<%[-=]?(\s|$)`, // ERB and EPP
	`%\{~?\s*(if|else|endif|for|endfor)\b`,             // Terraform directives
	`\$\{\s*[A-Za-z_][^{}]*\}`, `\{\$[A-Za-z][\w-]*\}`, // Terraform, envsubst and Smarty
}, "|"))

var (
	shellVariable = lazyregexp.New(`^\$\{([A-Za-z_]\w*)([-:+=?#%/^,@].*|\[[@*]\])?\}$`)
	valueStart    = lazyregexp.New(`(:\s|[\[,]|^\s*-\s|\w=)\s*["']?$`)
	valueEnd      = lazyregexp.New(`^(["']|\s*([,\]}\\]|$)|\s+\w+=)`)
	// containerCommand and goTemplateAction together match an output format, as in
	// docker inspect -f '{{.State.Running}}'.
	containerCommand = lazyregexp.New(`\b(docker|podman|nerdctl|kubectl)\s|--format\b`)
	goTemplateAction = lazyregexp.New(`^\{\{-?\s*((\w+\s+)*\(?[.$]|(end|else)\b)`)
)

// Expression is text that looks like a placeholder or a statement of a template.
type Expression struct {
	// Line is the number of the line, counted from 1.
	Line int
	// Text is the expression with its delimiters. Before and After are the rest of the line, without its comment.
	Before, Text, After string
}

// ShellVariable returns NAME if the expression is ${NAME} or another parameter expansion of the shell, and ""
// otherwise.
func (e Expression) ShellVariable() string {
	if m := shellVariable.FindStringSubmatch(e.Text); m != nil {
		return m[1]
	}
	return ""
}

// IsVariableInText reports whether the expression is a shell variable within a longer value, which may be a
// command that a shell expands later.
func (e Expression) IsVariableInText() bool {
	const context = 16 // The limit keeps the cost of a line with many variables linear.
	before := e.Before[max(len(e.Before)-context, 0):]
	if strings.TrimSpace(e.Before) == "-" {
		before = e.Before
	}
	return e.ShellVariable() != "" && !(valueStart.MatchString(before) && valueEnd.MatchString(e.After))
}

// Refusal returns the error for an expression that was not rendered. It names only the delimiters, because the
// expression may be part of a password.
func (e Expression) Refusal() *Error {
	form := map[string]string{"{{": "{{ }}", "{%": "{% %}", "<%": "<% %>", "%{": "%{ }", "${": "${ }", "{$": "{$ }"}[e.Text[:2]]
	return &Error{
		Line: e.Line, Col: 1 + utf8.RuneCountInString(e.Before),
		Text: "this line contains unrendered template syntax (" + form + ")",
		Fix:  "render the template and use the result, or end the line with '" + LiteralComment + "' if the text is meant as written",
	}
}

// Expressions returns the template expressions in lines. It skips comments, lines that end in a [LiteralComment],
// and the output formats of container commands. stripComment returns a line without its comment; it is called once
// for each line, in order.
func Expressions(lines []string, stripComment func(line string) string) iter.Seq[Expression] {
	return func(yield func(Expression) bool) {
		for i, line := range lines {
			code := stripComment(line)
			if _, literal := CutLiteralComment(line); literal || !mayContainExpression(code) {
				continue
			}
			isContainerCommand := containerCommand.MatchString(code)
			for _, at := range templateExpression.FindAllStringIndex(code, -1) {
				e := Expression{Line: i + 1, Before: code[:at[0]], Text: code[at[0]:at[1]], After: code[at[1]:]}
				if !(isContainerCommand && goTemplateAction.MatchString(e.Text)) && !yield(e) {
					return
				}
			}
		}
	}
}

// mayContainExpression is a fast test that spares most lines the regular expression.
func mayContainExpression(s string) bool {
	return strings.ContainsAny(s, "%$") || strings.Contains(s, "{{")
}
