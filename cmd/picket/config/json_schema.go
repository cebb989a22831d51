package config

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/display"
)

// JSONSchema returns the JSON Schema (draft-07) of a type of file, or nil if the type is not one of [FileTypes].
// The schema accepts every valid file. It cannot express the rules that relate one value to another, so a file
// that passes it can still be invalid.
func JSONSchema(t FileType) []byte {
	root := buildJSONSchema(t)
	if root == nil {
		return nil
	}
	root.Schema, root.Definitions = "http://json-schema.org/draft-07/schema#", map[string]*jsonSchema{}
	root.walk(func(s *jsonSchema) {
		if s.target != nil {
			root.Definitions[strings.TrimPrefix(s.Ref, definitionPrefix)] = s.target
		}
	})
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	_ = e.Encode(root) // The tree contains only values that JSON can represent.
	return b.Bytes()
}

func buildJSONSchema(t FileType) *jsonSchema {
	switch t {
	case ClusterFile:
		return clusterJSONSchema()
	case NodeFile:
		return nodeJSONSchema()
	case BootstrapFile:
		return bootstrapJSONSchema()
	}
	return nil
}

// jsonSchema holds the keywords of JSON Schema that picket uses. ErrorMessage and PatternErrorMessage are
// extensions of yaml-language-server, which other validators ignore. There is no title, because that server would
// repeat it above every description.
type jsonSchema struct {
	Schema               string         `json:"$schema,omitempty"`
	Ref                  string         `json:"$ref,omitempty"`
	Description          string         `json:"description,omitempty"`
	Type                 jsonTypes      `json:"type,omitempty"`
	Enum                 []any          `json:"enum,omitempty"`
	Default              any            `json:"default,omitempty"`
	Pattern              string         `json:"pattern,omitempty"`
	ErrorMessage         string         `json:"errorMessage,omitempty"`
	PatternErrorMessage  string         `json:"patternErrorMessage,omitempty"`
	Minimum              int            `json:"minimum,omitempty"`
	Maximum              int            `json:"maximum,omitempty"`
	Items                *jsonSchema    `json:"items,omitempty"`
	MinItems             int            `json:"minItems,omitempty"`
	MaxItems             int            `json:"maxItems,omitempty"`
	Required             []string       `json:"required,omitempty"`
	Properties           jsonProperties `json:"properties,omitempty"`
	PropertyNames        *jsonSchema    `json:"propertyNames,omitempty"`
	AdditionalProperties any            `json:"additionalProperties,omitempty"` // false or a *jsonSchema
	MinProperties        int            `json:"minProperties,omitempty"`
	MaxProperties        int            `json:"maxProperties,omitempty"`
	AnyOf                []*jsonSchema  `json:"anyOf,omitempty"`
	AllOf                []*jsonSchema  `json:"allOf,omitempty"`
	If                   *jsonSchema    `json:"if,omitempty"`
	Then                 *jsonSchema    `json:"then,omitempty"`
	Else                 *jsonSchema    `json:"else,omitempty"`
	Not                  *jsonSchema    `json:"not,omitempty"`
	Definitions          jsonProperties `json:"definitions,omitempty"`

	target *jsonSchema // the schema that Ref refers to
}

type jsonProperties = map[string]*jsonSchema

// jsonTypes is the value of the keyword "type". A single type is encoded without brackets.
type jsonTypes []string

func (t jsonTypes) MarshalJSON() ([]byte, error) {
	if len(t) == 1 {
		return json.Marshal(t[0])
	}
	return json.Marshal([]string(t))
}

// walk calls visit for s and for every schema within it.
func (s *jsonSchema) walk(visit func(*jsonSchema)) {
	if s == nil {
		return
	}
	visit(s)
	values, _ := s.AdditionalProperties.(*jsonSchema)
	for _, child := range slices.Concat([]*jsonSchema{s.target, s.Items, s.PropertyNames, values, s.If, s.Then, s.Else, s.Not},
		s.AnyOf, s.AllOf, slices.Collect(maps.Values(s.Properties))) {
		child.walk(visit)
	}
}

const definitionPrefix = "#/definitions/"

// named returns a reference to s, so that s appears only once in the encoded schema.
func (s *jsonSchema) named(name string) *jsonSchema {
	return &jsonSchema{Ref: definitionPrefix + name, target: s}
}

func (s *jsonSchema) described(description string) *jsonSchema {
	s.Description = description
	return s
}

func (s *jsonSchema) withDefault(v any) *jsonSchema {
	if d, ok := v.(time.Duration); ok {
		v = display.Duration(d)
	}
	s.Default = v
	return s
}

// orEmpty also allows the key to have no value.
func (s *jsonSchema) orEmpty() *jsonSchema {
	s.Type = append(s.Type, "null")
	return s
}

// orText also allows a string that matches the pattern of text.
func (s *jsonSchema) orText(text *jsonSchema) *jsonSchema {
	s.Type = append(s.Type, "string")
	s.Pattern, s.PatternErrorMessage = text.Pattern, text.ErrorMessage
	return s
}

// orSpelled also allows other, which editors do not offer. picket reads every scalar as text, so it accepts
// spellings that have another type in YAML, such as "true" in quotes or a node named false.
func (s *jsonSchema) orSpelled(other *jsonSchema) *jsonSchema {
	if slices.Contains(other.Type, "boolean") || other.Enum != nil {
		other = &jsonSchema{Not: &jsonSchema{Not: other}} // Editors would offer these values, but do not look inside "not".
	}
	outer := &jsonSchema{Description: s.Description, AnyOf: []*jsonSchema{s, other}}
	s.Description = ""
	return outer
}

func jsonType(types ...string) *jsonSchema { return &jsonSchema{Type: types} }

// jsonText returns the schema of any scalar.
func jsonText(description string) *jsonSchema {
	return jsonType("string", "number").described(description).orSpelled(jsonType("boolean"))
}

// jsonPattern returns the schema of a string that matches pattern. expected completes the sentence "Expected ...".
func jsonPattern(description, pattern, expected string) *jsonSchema {
	return &jsonSchema{Description: description, Type: jsonTypes{"string"}, Pattern: pattern, ErrorMessage: "Expected " + expected + "."}
}

func jsonEnum(description string, values ...string) *jsonSchema {
	s := &jsonSchema{Description: description}
	for _, v := range values {
		s.Enum = append(s.Enum, v)
	}
	return s
}

// jsonEnumOrBlank is like jsonEnum, for a key whose reader treats an empty string as if the key were absent.
func jsonEnumOrBlank(description string, values ...string) *jsonSchema {
	return jsonEnum(description, values...).orSpelled(jsonPattern("", "^$", display.Or(values)))
}

func jsonBool(description string, def bool) *jsonSchema {
	return jsonType("boolean").described(description).
		orSpelled(jsonPattern("", "^([Tt][Rr][Uu][Ee]|[Ff][Aa][Ll][Ss][Ee])$", "true or false")).withDefault(def)
}

func jsonInt(description string, lo, hi int) *jsonSchema {
	s := &jsonSchema{Description: description, Type: jsonTypes{"integer"}, Minimum: lo, Maximum: hi}
	return s.orText(jsonPattern("", `^\+?[0-9]+$`, "a whole number"))
}

// Regular expressions for parts of values. They use only syntax that Go and ECMAScript interpret in the same way.
const (
	durationSyntax = `[-+]?(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+`
	ipv4Syntax     = `((25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])\.){3}(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])`
	ipv6Syntax     = `\[?[0-9A-Fa-f]{0,4}(:[0-9A-Fa-f.]*){2,8}\]?`
	addressSyntax  = `(` + ipv4Syntax + `|` + ipv6Syntax + `)`
)

var nameSyntax = fmt.Sprintf(`[a-z]([a-z0-9-]{0,%d}[a-z0-9])?`, ids.MaxName-2)

// jsonDuration returns the schema of a duration. Only the description has the range, which a pattern cannot express.
func jsonDuration(description string, lo, hi time.Duration) *jsonSchema {
	description += fmt.Sprintf(" It can be from %s to %s.", display.Duration(lo), display.Duration(hi))
	const expected = "a duration with its unit, such as 200ms, 2s or 1m30s"
	if lo == 0 { // Zero needs no unit.
		return jsonPattern(description, `^(`+durationSyntax+`|[-+]?0)$`, expected).orSpelled(&jsonSchema{Enum: []any{0}})
	}
	return jsonPattern(description, `^`+durationSyntax+`$`, expected)
}

func jsonPath(description string) *jsonSchema {
	return jsonPattern(description, "^/", "an absolute path")
}

func jsonAddress(description string) *jsonSchema {
	return jsonPattern(description, `^`+addressSyntax+`$`, "an IP address without a prefix length, such as 192.168.60.11")
}

func jsonInterface(description string) *jsonSchema {
	return jsonPattern(description, fmt.Sprintf(`^\s*[^\s/:=@%%]{1,%d}\s*$`, maxInterfaceLength), "the name of a network interface, such as eth0").
		orSpelled(jsonType("number", "boolean"))
}

const expectedName = "a name of lowercase letters, digits and hyphens that begins with a letter"

// jsonName returns the schema of the name of a cluster, node or group.
func jsonName(description string) *jsonSchema {
	return jsonPattern(description, `^`+nameSyntax+`$`, expectedName).orSpelled(jsonType("boolean"))
}

// jsonWords returns the schema of a string of words that match syntax, separated by commas or spaces.
func jsonWords(syntax, expected string) *jsonSchema {
	return jsonPattern("", `^[ ,]*(`+syntax+`([ ,]+|$))+$`, expected)
}

// jsonNames returns the schema of what readNames accepts for nodes and groups.
func jsonNames(description string, minItems, maxItems int) *jsonSchema {
	list := jsonList(description, jsonWords(nameSyntax, expectedName).orSpelled(jsonType("boolean")), minItems, maxItems)
	return list.orText(jsonWords(nameSyntax, expectedName)).orSpelled(jsonType("boolean"))
}

// jsonList returns the schema of a list. A maxItems of 0 means no limit. A list that can be empty can also be
// written as a key without a value.
func jsonList(description string, item *jsonSchema, minItems, maxItems int) *jsonSchema {
	s := &jsonSchema{Description: description, Type: jsonTypes{"array"}, Items: item, MinItems: minItems, MaxItems: maxItems}
	if minItems == 0 {
		s.orEmpty()
	}
	return s
}

// jsonTexts returns the schema of a scalar or a list of scalars.
func jsonTexts(description string, minItems, maxItems int) *jsonSchema {
	return jsonList(description, jsonType("string", "number").orSpelled(jsonType("boolean", "null")), minItems, maxItems).
		orSpelled(jsonType("string", "number", "boolean"))
}

// jsonEntries returns the schema of what readList accepts: a list of mappings, or one mapping without its dash.
func jsonEntries(description string, entry *jsonSchema, minItems, maxItems int) *jsonSchema {
	s := jsonList(description, entry, minItems, maxItems)
	s.Type, s.If, s.Then = append(s.Type, "object"), jsonType("object"), entry
	return s
}

// jsonMapping returns the schema of a mapping with a fixed set of keys.
func jsonMapping(description string, keys jsonProperties, required ...string) *jsonSchema {
	return &jsonSchema{Description: description, Type: jsonTypes{"object"}, Properties: keys, Required: required, AdditionalProperties: false}
}

// jsonMap returns the schema of a mapping whose keys the user chooses.
func jsonMap(description string, key, value *jsonSchema, maxKeys int) *jsonSchema {
	return &jsonSchema{Description: description, Type: jsonTypes{"object"}, PropertyNames: key, AdditionalProperties: value, MaxProperties: maxKeys}
}

// jsonTypedEntry returns the schema of a list entry in which one key selects the type, and with it the other keys.
// types maps each such key to the mapping for its type. Unlike "oneOf", the conditions let an editor report the
// errors, and offer the keys, of only the selected type.
func jsonTypedEntry(noun string, types jsonProperties) *jsonSchema {
	entry, hasType, untyped := jsonType("object"), &jsonSchema{}, jsonMapping("", jsonProperties{})
	for _, name := range slices.Sorted(maps.Keys(types)) {
		selected := &jsonSchema{Type: jsonTypes{"object"}, Required: []string{name}}
		entry.AllOf = append(entry.AllOf, &jsonSchema{If: selected, Then: types[name].named(noun + "-" + name)})
		hasType.AnyOf = append(hasType.AnyOf, selected)
		untyped.Properties[name] = types[name].Properties[name]
	}
	untyped.MinProperties = 1
	entry.If, entry.Else = hasType, untyped
	return entry.named(noun)
}

// mergeKeys returns the union of several sets of keys.
func mergeKeys(sets ...jsonProperties) jsonProperties {
	all := jsonProperties{}
	for _, set := range sets {
		maps.Copy(all, set)
	}
	return all
}
