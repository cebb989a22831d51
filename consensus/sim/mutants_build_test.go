package sim

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
)

// All mutants are built into one program. A function that a mutant changes is in it twice, as it is and as the mutant
// has it, and the environment says which of the two is called: to build one program per mutant took longer than to
// run them.

// mutantEnv holds the number of the mutant that a program is, from 1. Without it the program is the product.
const mutantEnv = "PICKET_SIM_MUTANT"

// selectorSource is a file that each changed package gets beside its own.
const selectorSource = `package %s

import (
	"os"
	"strconv"
)

var mutantOn, _ = strconv.Atoi(os.Getenv("` + mutantEnv + `"))
`

// mutatedFile is a source file with what the mutants make of its functions.
type mutatedFile struct {
	text     string
	cases    map[string]string // by function, those of the switch that it begins with
	variants string            // the changed functions
}

// sourceFunc is one of a file, and where it stands in the text.
type sourceFunc struct {
	*ast.FuncDecl
	text string
}

// textOf returns the text of a node. Positions of a file that was parsed alone count from 1.
func (f sourceFunc) textOf(n ast.Node) string { return f.text[n.Pos()-1 : n.End()-1] }

// parseFunctions finds a file's functions, by receiver and name, and returns what is left of the text without them.
func parseFunctions(text string) (found map[string]sourceFunc, rest string, err error) {
	file, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	if err != nil {
		return nil, "", err
	}
	found = map[string]sourceFunc{}
	last := token.Pos(1)
	for _, d := range file.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok {
			f := sourceFunc{fn, text}
			key := fn.Name.Name
			if fn.Recv != nil {
				key = f.textOf(fn.Recv.List[0].Type) + "." + key
			}
			found[key] = f
			rest, last = rest+text[last-1:fn.Pos()-1], fn.End()
		}
	}
	return found, rest + text[last-1:], nil
}

// forwardingCall calls the function that has the same receiver and parameters and another name.
func (f sourceFunc) forwardingCall(name string) (string, error) {
	names := func(l *ast.FieldList) (list []string, err error) {
		for _, x := range l.List {
			if len(x.Names) == 0 || x.Names[0].Name == "_" {
				return nil, fmt.Errorf("%s has a receiver or a parameter without a name", f.Name.Name)
			}
			for _, n := range x.Names {
				list = append(list, n.Name)
				if _, ok := x.Type.(*ast.Ellipsis); ok {
					list[len(list)-1] += "..."
				}
			}
		}
		return list, nil
	}
	args, err := names(f.Type.Params)
	if err == nil && f.Recv != nil {
		var recv []string
		recv, err = names(f.Recv)
		name = strings.Join(recv, "") + "." + name
	}
	name += "(" + strings.Join(args, ", ") + ")"
	if f.Type.Results == nil {
		return name + "; return", err
	}
	return "return " + name, err
}

// add takes over the functions in which a mutant's text differs.
func (m *mutatedFile) add(n int, text string) error {
	original, rest, err := parseFunctions(m.text)
	if err != nil {
		return err
	}
	changed, changedRest, err := parseFunctions(text)
	if err != nil {
		return err
	}
	if rest != changedRest || len(original) != len(changed) {
		return fmt.Errorf("a mutant may change functions only")
	}
	for key, f := range changed {
		if f.textOf(f) == original[key].textOf(original[key]) {
			continue
		}
		name := fmt.Sprintf("%s_mutant%d", f.Name.Name, n)
		call, err := f.forwardingCall(name)
		if err != nil {
			return err
		}
		m.cases[key] += fmt.Sprintf("\ncase %d:\n%s", n, call)
		m.variants += "\n" + text[f.Pos()-1:f.Name.Pos()-1] + name + text[f.Name.End()-1:f.End()-1] + "\n"
	}
	return nil
}

// source is the file with all mutants in it.
func (m *mutatedFile) source() (string, error) {
	original, _, err := parseFunctions(m.text)
	if err != nil {
		return "", err
	}
	text := m.text
	for key, cases := range m.cases {
		f := original[key]
		body := f.textOf(f.Body)
		text = strings.Replace(text, f.textOf(f), strings.TrimSuffix(f.textOf(f), body)+"{\nswitch mutantOn {"+cases+"\n}\n"+body[1:], 1)
	}
	return text + m.variants, nil
}

// writeOverlay writes the sources of all mutants into dir, and the file that tells the go tool to build with them.
func writeOverlay(dir string, list []mutant) (string, error) {
	files, replace := map[string]*mutatedFile{}, map[string]string{}
	for i, m := range list {
		texts := map[string]string{}
		for _, c := range m.edits {
			path, err := filepath.Abs(filepath.Join("..", c.file))
			if err != nil {
				return "", err
			}
			if files[path] == nil {
				b, err := os.ReadFile(path)
				if err != nil {
					return "", err
				}
				files[path] = &mutatedFile{text: string(b), cases: map[string]string{}}
			}
			if texts[path] == "" {
				texts[path] = files[path].text
			}
			if n := strings.Count(texts[path], c.old); n != 1 {
				return "", fmt.Errorf("mutant %q: %s holds %q %d times, not once: the mutant must follow the source", m.name, c.file, c.old, n)
			}
			texts[path] = strings.Replace(texts[path], c.old, c.new, 1)
		}
		for path, text := range texts {
			if err := files[path].add(i+1, text); err != nil {
				return "", fmt.Errorf("mutant %q in %s: %w", m.name, path, err)
			}
		}
	}
	put := func(path, text string) error {
		replace[path] = filepath.Join(dir, fmt.Sprintf("%d.go", len(replace)))
		return os.WriteFile(replace[path], []byte(text), 0o600)
	}
	for path, m := range files {
		text, err := m.source()
		if err == nil {
			err = put(path, text)
		}
		if pkg := filepath.Dir(path); err == nil && replace[filepath.Join(pkg, "mutant_on.go")] == "" {
			err = put(filepath.Join(pkg, "mutant_on.go"), fmt.Sprintf(selectorSource, filepath.Base(pkg)))
		}
		if err != nil {
			return "", err
		}
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	to := filepath.Join(dir, "overlay.json")
	return to, os.WriteFile(to, b, 0o600)
}
