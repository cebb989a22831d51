package state

import (
	"encoding"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestSchema freezes the fields of the released formats. A released program rejects an entry or a snapshot that has an
// unknown field. The golden bytes cannot detect such a field, because it is normally omitted when it is empty.
//
// The file testdata/schema/format8.txt lists the fields of formats 1 to 8, and each later format has a file with its
// additions. The flag -update writes only the file of a format that has not been released.
func TestSchema(t *testing.T) {
	file := func(format int) string { return fmt.Sprintf("testdata/schema/format%d.txt", format) }
	read := func(format int) []string {
		b, err := os.ReadFile(file(format))
		if err != nil {
			t.Fatal(err)
		}
		return strings.FieldsFunc(string(b), func(r rune) bool { return r == '\n' })
	}
	var released []string
	for format := 8; format <= ReleasedFormat; format++ {
		released = append(released, read(format)...)
	}
	current := schema()
	for _, field := range difference(released, current) {
		t.Errorf("a released field was removed or changed: %s", field)
	}
	added := difference(current, released)
	if Format == ReleasedFormat {
		for _, field := range added {
			t.Errorf("format %d is frozen; raise Format to %d as DESIGN.md describes before adding: %s", Format, Format+1, field)
		}
		return
	}
	for _, field := range added {
		path, _, _ := strings.Cut(field, " ")
		parent := strings.TrimRight(path[:max(0, strings.LastIndex(path, "."))], "[]")
		extends := slices.ContainsFunc(released, func(f string) bool { return strings.HasPrefix(f, parent+" ") })
		if extends && !strings.Contains(field, " omit") {
			t.Errorf("a new field needs omitempty or omitzero, or it is written before its format is active: %s", field)
		}
	}
	if flag.Lookup("update").Value.String() == "true" {
		if err := os.WriteFile(file(Format), []byte(strings.Join(added, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(read(Format), added) {
		t.Errorf("%s does not list the new fields; run this test with -update", file(Format))
	}
}

// difference returns the elements of list that are not in other.
func difference(list, other []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(other, s) })
}

// schema describes every value that an entry or a snapshot can hold: its JSON path, its kind and the options of its tag.
// It does not depend on the names of Go types, which may change.
func schema() []string {
	fields := describe("entry", reflect.TypeFor[Entry](), "")
	for i, k := range commands[1:] {
		fields = append(fields, describe(fmt.Sprintf("command%02d", i+1), k.typ, fmt.Sprintf("format%d", k.format))...)
	}
	return append(fields, describe("state", reflect.TypeFor[State](), "")...)
}

// describe returns a line for a value of type t at the given path, followed by the lines for its fields.
func describe(path string, t reflect.Type, options string) []string {
	encodesItself := func() bool {
		p := reflect.PointerTo(t)
		return p.Implements(reflect.TypeFor[json.Marshaler]()) || p.Implements(reflect.TypeFor[encoding.TextMarshaler]())
	}
	kind, elements := "", ""
	for ; !encodesItself(); t = t.Elem() {
		if k := t.Kind(); k == reflect.Pointer {
			kind += "*"
		} else if k == reflect.Slice || k == reflect.Array {
			kind, elements = kind+"[]", elements+"[]"
		} else if k == reflect.Map {
			kind, elements = kind+"map["+t.Key().Kind().String()+"]", elements+"[]"
		} else {
			break
		}
	}
	if encodesItself() {
		return []string{strings.TrimSpace(path + " " + kind + "custom " + options)}
	}
	lines := []string{strings.TrimSpace(path + " " + kind + t.Kind().String() + " " + options)}
	if t.Kind() != reflect.Struct {
		return lines
	}
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case name == "-" || !f.IsExported() && !f.Anonymous:
		case name == "" && f.Anonymous && f.Type.Kind() == reflect.Struct:
			lines = append(lines, describe(path+elements, f.Type, "")[1:]...)
		case name == "":
			lines = append(lines, describe(path+elements+"."+f.Name, f.Type, options)...)
		default:
			lines = append(lines, describe(path+elements+"."+name, f.Type, options)...)
		}
	}
	return lines
}
