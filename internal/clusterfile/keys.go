package clusterfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/schema"
)

// Key is the only definition of a configuration key. The parser, the JSON Schema and the table in the reference follow
// from it. T is what the keys of one mapping are read into.
type Key[T any] struct {
	Name string
	// Doc is Markdown for the reference, with links relative to docs/reference. The range of a number or a duration
	// replaces {range}.
	Doc string
	// Default describes what applies without the key, or is Required. It is not needed if Value has a default, or if
	// nothing applies.
	Default string
	Value   Value[T]
}

// Required is the Default of a key that must be present. The reader of the mapping reports its absence.
const Required = "Required"

// Value is the syntax of a key's value, and the way in which it is stored in a T.
type Value[T any] struct {
	schema *schema.Schema
	limits string
	read   func(*Entry, Field, *T)
	preset func(*T)
}

// Keys is the table of a mapping's keys, in the order of the reference.
type Keys[T any] []Key[T]

// Read stores the defaults and then the fields of e in into. It returns the fields by name.
func (keys Keys[T]) Read(e *Entry, into *T) map[string]Field {
	for _, k := range keys {
		if k.Value.preset != nil {
			k.Value.preset(into)
		}
	}
	fields := map[string]Field{}
	for f := range e.Own {
		fields[f.Name] = f
		i := slices.IndexFunc(keys, func(k Key[T]) bool { return k.Name == f.Name })
		if read := keys[i].Value.read; read != nil {
			read(e, f, into)
		}
	}
	return fields
}

// Bool is true or false.
func Bool[T any](def bool, set func(*T, bool)) Value[T] {
	return Value[T]{
		schema: schema.Bool.WithDefault(def),
		read:   func(e *Entry, f Field, t *T) { set(t, e.Bool(f, e.Label(f))) },
		preset: func(t *T) { set(t, def) },
	}
}

// Duration is a duration from lo to hi. A def of 0 means that it has no fixed default.
func Duration[T any](lo, hi, def time.Duration, set func(*T, time.Duration)) Value[T] {
	v := Value[T]{
		schema: schema.Duration,
		limits: fmt.Sprintf("from %s to %s", display.Duration(lo), display.Duration(hi)),
		read:   func(e *Entry, f Field, t *T) { set(t, e.Duration(f, e.Label(f), def, lo, hi)) },
	}
	if lo == 0 {
		v.schema = schema.DurationOrZero
	}
	if def != 0 {
		v.schema, v.preset = v.schema.WithDefault(display.Duration(def)), func(t *T) { set(t, def) }
	}
	return v
}

// Int is a whole number from lo to hi. A def of 0 means that it has no fixed default.
func Int[T any](lo, hi, def int, set func(*T, int)) Value[T] {
	v := Value[T]{
		schema: schema.Int(lo, hi),
		limits: fmt.Sprintf("from %d to %d", lo, hi),
		read:   func(e *Entry, f Field, t *T) { set(t, e.Int(f, e.Label(f), lo, hi)) },
	}
	if def != 0 {
		v.schema, v.preset = v.schema.WithDefault(def), func(t *T) { set(t, def) }
	}
	return v
}

// Text is any single line. example completes the advice "write ..." for a missing value.
func Text[T any](example string, set func(*T, string)) Value[T] {
	return Custom(schema.Text, func(e *Entry, f Field, t *T) {
		s, _ := e.Text(f, e.Label(f), example)
		set(t, s)
	})
}

// OneOf is one of the given words. def is "" if it has no default.
func OneOf[T any](words []string, def string, set func(*T, string)) Value[T] {
	v := Custom(schema.Enum(words...), func(e *Entry, f Field, t *T) {
		s, ok := e.Text(f, e.Label(f), display.Or(words))
		if ok && !slices.Contains(words, s) {
			e.Fail(f.Val, "use "+display.Or(words), "%s has the invalid value '%s'", e.Label(f), Clip(s))
		}
		set(t, s)
	})
	if def != "" {
		v.schema, v.preset = v.schema.WithDefault(def), func(t *T) { set(t, def) }
	}
	return v
}

// Custom is a value with a reader of its own.
func Custom[T any](s *schema.Schema, read func(*Entry, Field, *T)) Value[T] {
	return Value[T]{schema: s, read: read}
}

// Deferred is a value whose meaning depends on other keys, so the caller of [Keys.Read] reads it from the result.
func Deferred[T any](s *schema.Schema) Value[T] { return Value[T]{schema: s} }

// Spec describes a [Key] without its reader.
type Spec struct {
	Name, Doc, Default string
	Schema             *schema.Schema
}

// Specs describes the keys of a mapping.
type Specs []Spec

// Specs returns the descriptions of the keys.
func (keys Keys[T]) Specs() (specs Specs) {
	for _, k := range keys {
		s := Spec{Name: k.Name, Doc: strings.Replace(k.Doc, "{range}", k.Value.limits, 1), Default: k.Default, Schema: k.Value.schema}
		if s.Default == "" && s.Schema.Default != nil {
			s.Default = fmt.Sprintf("`%v`", s.Schema.Default)
		}
		specs = append(specs, s)
	}
	return specs
}

// Names returns the names of the keys.
func (keys Keys[T]) Names() []string {
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = k.Name
	}
	return names
}

// Names returns the names of the keys.
func (specs Specs) Names() []string {
	names := make([]string, len(specs))
	for i, s := range specs {
		names[i] = s.Name
	}
	return names
}

// Schema returns the schema of the mapping.
func (specs Specs) Schema() *schema.Schema {
	m := schema.Mapping(schema.Properties{})
	for _, s := range specs {
		description := s.Doc
		if s.Default == Required {
			m.Required = append(m.Required, s.Name)
		} else if s.Default != "" && s.Schema.Default == nil {
			description += " Default: " + s.Default + "."
		}
		m.Properties[s.Name] = s.Schema.Described(description)
	}
	return m
}

// Table returns the table of the reference, in Markdown.
func (specs Specs) Table() string {
	table := "| Key | Description | Default |\n|---|---|---|\n"
	for _, s := range specs {
		table += fmt.Sprintf("| `%s` | %s | %s |\n", s.Name, strings.ReplaceAll(s.Doc, "|", `\|`), cmp.Or(s.Default, "None"))
	}
	return table
}
