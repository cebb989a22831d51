package sim

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// All mutants are compiled into one test binary, because building one binary per mutant takes longer than
// running them. The binary contains the original of each mutated function and one variant per mutant, and an
// environment variable selects which of them is called.

// mutantEnv is the environment variable that holds the number of the active mutant, starting at 1. If it is
// unset or 0, the original code runs.
const mutantEnv = "PICKET_SIM_MUTANT"

// selectorSource is the template of a file that is added to each mutated package to read mutantEnv.
const selectorSource = `package %s

import (
	"os"
	"strconv"
)

var mutantOn, _ = strconv.Atoi(os.Getenv("` + mutantEnv + `"))
`

// mutatedFile is a source file together with the mutants' variants of its functions.
type mutatedFile struct {
	text     string
	cases    map[string]string // by function, the cases of the switch that dispatches to its variants
	variants string            // source text of the variants
}

// sourceFunc is a function declaration together with the text of its file.
type sourceFunc struct {
	*ast.FuncDecl
	text string
}

// textOf returns the source text of n. The file was parsed alone, so its positions start at 1.
func (f sourceFunc) textOf(n ast.Node) string { return f.text[n.Pos()-1 : n.End()-1] }

// parseFunctions returns the functions of a file, keyed by receiver and name, and the remaining text.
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

// forwardingCall returns statements that call the function with the given name, passing on f's receiver and
// parameters, and return its results.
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

// add records a variant of every function that differs in text, which is the file as mutant n has it.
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
	for _, key := range slices.Sorted(maps.Keys(changed)) { // A fixed order lets Go reuse the build.
		f := changed[key]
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

// source returns the text of the file with all variants and the switches that select them.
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

// writeOverlay writes the mutated sources into dir, and returns the path of the file to pass to the go
// command's -overlay flag. It fails unless the old text of every edit occurs exactly once.
func writeOverlay(dir string, list []mutant) (string, error) {
	files, replace := map[string]*mutatedFile{}, map[string]string{}
	for i, m := range list {
		texts := map[string]string{}
		for _, c := range m.edits {
			path, err := filepath.Abs(filepath.Join("../../consensus", c.file))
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
