// Package schema builds the JSON Schemas (draft-07) of picket's configuration files. A schema accepts every file that the
// parser accepts, so where the two cannot agree exactly, the schema is the more lenient. Methods return modified copies.
package schema

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// Schema holds the keywords that picket uses. ErrorMessage and PatternErrorMessage are extensions of
// yaml-language-server, which other validators ignore. There is no title, because that server would repeat it above
// every description.
type Schema struct {
	Schema               string     `json:"$schema,omitempty"`
	Ref                  string     `json:"$ref,omitempty"`
	Description          Markdown   `json:"description,omitempty"`
	Type                 Types      `json:"type,omitempty"`
	Enum                 []any      `json:"enum,omitempty"`
	Default              any        `json:"default,omitempty"`
	Pattern              string     `json:"pattern,omitempty"`
	ErrorMessage         string     `json:"errorMessage,omitempty"`
	PatternErrorMessage  string     `json:"patternErrorMessage,omitempty"`
	Minimum              int        `json:"minimum,omitempty"`
	Maximum              int        `json:"maximum,omitempty"`
	Items                *Schema    `json:"items,omitempty"`
	MinItems             int        `json:"minItems,omitempty"`
	MaxItems             int        `json:"maxItems,omitempty"`
	Required             []string   `json:"required,omitempty"`
	Properties           Properties `json:"properties,omitempty"`
	PropertyNames        *Schema    `json:"propertyNames,omitempty"`
	AdditionalProperties any        `json:"additionalProperties,omitempty"` // false or a *Schema
	MinProperties        int        `json:"minProperties,omitempty"`
	MaxProperties        int        `json:"maxProperties,omitempty"`
	AnyOf                []*Schema  `json:"anyOf,omitempty"`
	AllOf                []*Schema  `json:"allOf,omitempty"`
	If                   *Schema    `json:"if,omitempty"`
	Then                 *Schema    `json:"then,omitempty"`
	Else                 *Schema    `json:"else,omitempty"`
	Not                  *Schema    `json:"not,omitempty"`
	Definitions          Properties `json:"definitions,omitempty"`

	// Target is the schema that Ref refers to.
	Target *Schema `json:"-"`
}

// Markdown is a text from the reference. It is encoded without its markup, which not every editor renders.
type Markdown string

var linkPattern = lazyregexp.New(`\[([^][]*)\]\([^)]*\)`)

// MarshalText implements encoding.TextMarshaler.
func (m Markdown) MarshalText() ([]byte, error) {
	return []byte(strings.NewReplacer("`", "'", "**", "").Replace(linkPattern.ReplaceAllString(string(m), "$1"))), nil
}

// Properties holds schemas by key.
type Properties = map[string]*Schema

// Types is the value of the keyword "type".
type Types []string

// MarshalJSON encodes a single type without brackets.
func (t Types) MarshalJSON() ([]byte, error) {
	if len(t) == 1 {
		return json.Marshal(t[0])
	}
	return json.Marshal([]string(t))
}

// Encode returns s as a complete document.
func (s Schema) Encode() []byte {
	definitions := Properties{}
	s.Walk(func(inner *Schema) {
		if inner.Target != nil {
			definitions[strings.TrimPrefix(inner.Ref, definitionPrefix)] = inner.Target
		}
	})
	s.Schema, s.Definitions = "http://json-schema.org/draft-07/schema#", definitions
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	_ = e.Encode(s) // The tree contains only values that JSON can represent.
	return b.Bytes()
}

// Walk calls visit for s and for every schema within it.
func (s *Schema) Walk(visit func(*Schema)) {
	if s == nil {
		return
	}
	visit(s)
	values, _ := s.AdditionalProperties.(*Schema)
	for _, child := range slices.Concat([]*Schema{s.Target, s.Items, s.PropertyNames, values, s.If, s.Then, s.Else, s.Not},
		s.AnyOf, s.AllOf, slices.Collect(maps.Values(s.Properties))) {
		child.Walk(visit)
	}
}

const definitionPrefix = "#/definitions/"

// Named returns a reference to s, so that s appears only once in the encoded schema.
func (s *Schema) Named(name string) *Schema { return &Schema{Ref: definitionPrefix + name, Target: s} }

// Described sets the text that editors show.
func (s Schema) Described(description string) *Schema {
	s.Description = Markdown(description)
	return &s
}

// WithDefault sets the value that means the same as a missing key.
func (s Schema) WithDefault(v any) *Schema {
	s.Default = v
	return &s
}

// Or also allows any value of the given types.
func (s Schema) Or(types ...string) *Schema {
	s.Type = slices.Concat(s.Type, types)
	return &s
}

// OrEmpty also allows the key to have no value.
func (s *Schema) OrEmpty() *Schema { return s.Or("null") }

// OrText also allows a string that matches the pattern of text.
func (s Schema) OrText(text *Schema) *Schema {
	s.Pattern, s.PatternErrorMessage = text.Pattern, text.ErrorMessage
	return s.Or("string")
}

// OrSpelled also allows other, which editors do not offer. picket reads every scalar as text, so it accepts
// spellings that have another type in YAML, such as "true" in quotes or a node named false.
func (s *Schema) OrSpelled(other *Schema) *Schema {
	if slices.Contains(other.Type, "boolean") || other.Enum != nil {
		other = &Schema{Not: &Schema{Not: other}} // Editors would offer these values, but do not look inside "not".
	}
	return &Schema{AnyOf: []*Schema{s, other}}
}

// NotEmpty requires a mapping to have a key.
func (s Schema) NotEmpty() *Schema {
	s.MinProperties = 1
	return &s
}
