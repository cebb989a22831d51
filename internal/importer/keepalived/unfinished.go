package keepalived

import (
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/plaintext"
)

var (
	// parameterDeclaration matches a definition, and the arguments of a sequence or a list.
	parameterDeclaration = lazyregexp.New(`\$\w+=|~(SEQ|LST)[^)\n]*`)
	parameterName        = lazyregexp.New(`\w+`)
)

// syntax returns the syntax of the source's files. A reference such as ${NAME} is keepalived's own if one of the
// files defines NAME, and a shell's if it is inside a quoted command. Any other was meant for a template.
func (s Source) syntax() convert.Syntax {
	defined := map[string]bool{}
	mayLackDefinitions := false
	for _, data := range append(slices.Collect(maps.Values(s.Beside)), s.Text) {
		text := plaintext.Decode(data)
		for _, declaration := range slices.Concat(findInLines(parameterDeclaration, text, "$"), findInLines(parameterDeclaration, text, "~")) {
			for _, name := range parameterName.FindAllString(declaration[0], -1) {
				defined[name] = true
			}
		}
		for _, m := range findInLines(includeDirective, text, "include") {
			mayLackDefinitions = mayLackDefinitions || len(s.matchIncludes(m[1])) == 0
		}
	}
	return convert.Syntax{
		StripComment: func(line string) string { code, _ := stripComment(line); return code },
		Owns: func(e plaintext.Expression) bool {
			name := e.ShellVariable()
			isPredefined := strings.HasPrefix(e.Text, "${_")
			isQuoted := strings.Count(e.Before, `"`)%2 == 1
			return isPredefined || name != "" && (defined[name] || mayLackDefinitions || isQuoted)
		},
	}
}

// checkScriptsFinished rejects the scripts that the import has analyzed if they contain a merge conflict or a
// template, because the conclusions would not apply to the scripts on the nodes.
func (im *importer) checkScriptsFinished() {
	for _, n := range im.nodes {
		for _, name := range slices.Sorted(maps.Keys(n.source.analyzed)) {
			if im.CheckFinished(printable(name), n.source.Beside[name], convert.ScriptSyntax); im.Failed() {
				return
			}
		}
	}
}
