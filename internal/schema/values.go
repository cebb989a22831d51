package schema

import (
	"fmt"
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/display"
)

// Regular expressions for parts of values. They use only syntax that Go and ECMAScript interpret in the same way.
const (
	DurationSyntax = `[-+]?(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+`
	IPv4Syntax     = `((25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])\.){3}(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])`
	IPv6Syntax     = `\[?[0-9A-Fa-f]{0,4}(:[0-9A-Fa-f.]*){2,8}\]?`
	AddressSyntax  = `(` + IPv4Syntax + `|` + IPv6Syntax + `)`
	URLSyntax      = `^[Hh][Tt][Tt][Pp][Ss]?://`
)

const expectedName = "a name of lowercase letters, digits and hyphens that begins with a letter"

var nameSyntax = fmt.Sprintf(`[a-z]([a-z0-9-]{0,%d}[a-z0-9])?`, ids.MaxName-2)

// The schemas of common values.
var (
	Text      = Type("string", "number").OrSpelled(Type("boolean"))
	Bool      = Type("boolean").OrSpelled(Pattern("^([Tt][Rr][Uu][Ee]|[Ff][Aa][Ll][Ss][Ee])$", "true or false"))
	Path      = Pattern("^/", "an absolute path")
	URL       = Pattern(URLSyntax, "an http:// or https:// URL")
	Address   = Pattern(`^`+AddressSyntax+`$`, "an IP address without a prefix length, such as 192.168.60.11")
	Name      = Pattern(`^`+nameSyntax+`$`, expectedName).OrSpelled(Type("boolean"))
	Interface = Pattern(`^\s*[^\s/:=@%]{1,15}\s*$`, "the name of a network interface, such as eth0").OrSpelled(Type("number", "boolean"))

	// Duration has no range, which a pattern cannot express. In DurationOrZero, zero needs no unit.
	Duration       = Pattern(`^`+DurationSyntax+`$`, expectedDuration)
	DurationOrZero = Pattern(`^(`+DurationSyntax+`|[-+]?0)$`, expectedDuration).OrSpelled(&Schema{Enum: []any{0}})

	// TextOrFile is a scalar or a reference to a secret, and Params maps environment variables to such values.
	TextOrFile = Mapping(Properties{
		"file": Path.Described("A file that contains the whole value. It must have mode 0600 and exist on every node."),
	}).Or("string", "number", "boolean").Described("A value, or {file: PATH} for a secret.").Named("text-or-file")
	Params = Map(Pattern(`^[A-Za-z_][A-Za-z0-9_]*$`, "a name of letters, digits and underscores"), TextOrFile, 0).OrEmpty()
)

const expectedDuration = "a duration with its unit, such as 200ms, 2s or 1m30s"

// Type returns the schema of any value of the given types.
func Type(types ...string) *Schema { return &Schema{Type: types} }

// Pattern returns the schema of a string that matches pattern. expected completes the sentence "Expected ...".
func Pattern(pattern, expected string) *Schema {
	return &Schema{Type: Types{"string"}, Pattern: pattern, ErrorMessage: "Expected " + expected + "."}
}

// Enum returns the schema of one of the given words.
func Enum(words ...string) *Schema {
	s := &Schema{}
	for _, w := range words {
		s.Enum = append(s.Enum, w)
	}
	return s
}

// EnumOrBlank is like Enum, for a key whose reader treats an empty string as if the key were absent.
func EnumOrBlank(words ...string) *Schema {
	return Enum(words...).OrSpelled(Pattern("^$", display.Or(words)))
}

// Int returns the schema of a whole number from lo to hi.
func Int(lo, hi int) *Schema {
	return Schema{Type: Types{"integer"}, Minimum: lo, Maximum: hi}.OrText(Pattern(`^\+?[0-9]+$`, "a whole number"))
}

// Words returns the schema of a string of words that match syntax, separated by commas or spaces.
func Words(syntax, expected string) *Schema {
	return Pattern(`^[ ,]*(`+syntax+`([ ,]+|$))+$`, expected)
}

// Names returns the schema of the names of nodes or groups, in a list or in one string.
func Names(minItems, maxItems int) *Schema {
	names := Words(nameSyntax, expectedName)
	return List(names.OrSpelled(Type("boolean")), minItems, maxItems).OrText(names).OrSpelled(Type("boolean"))
}

// List returns the schema of a list. A maxItems of 0 means no limit. A list that can be empty can also be written as a
// key without a value.
func List(item *Schema, minItems, maxItems int) *Schema {
	s := &Schema{Type: Types{"array"}, Items: item, MinItems: minItems, MaxItems: maxItems}
	if minItems == 0 {
		return s.OrEmpty()
	}
	return s
}

// Texts returns the schema of a scalar or a list of scalars.
func Texts(minItems, maxItems int) *Schema {
	return List(Type("string", "number").OrSpelled(Type("boolean", "null")), minItems, maxItems).OrSpelled(Type("string", "number", "boolean"))
}

// Arguments is like Texts, but an element may also be {file: PATH}.
func Arguments(minItems int) *Schema {
	return List(TextOrFile.OrSpelled(Type("null")), minItems, 0).OrSpelled(Type("string", "number", "boolean", "object"))
}

// Entries returns the schema of a list of mappings, or of one mapping without its dash.
func Entries(entry *Schema, minItems, maxItems int) *Schema {
	s := List(entry, minItems, maxItems).Or("object")
	s.If, s.Then = Type("object"), entry
	return s
}

// Mapping returns the schema of a mapping with a fixed set of keys.
func Mapping(keys Properties, required ...string) *Schema {
	return &Schema{Type: Types{"object"}, Properties: keys, Required: required, AdditionalProperties: false}
}

// Map returns the schema of a mapping whose keys the user chooses.
func Map(key, value *Schema, maxKeys int) *Schema {
	return &Schema{Type: Types{"object"}, PropertyNames: key, AdditionalProperties: value, MaxProperties: maxKeys}
}

// TypedEntry returns the schema of a list entry in which one key selects the type, and with it the other keys.
// types maps each such key to the mapping for its type. Unlike "oneOf", the conditions let an editor report the
// errors, and offer the keys, of only the selected type.
func TypedEntry(noun string, types Properties) *Schema {
	entry, hasType, untyped := Type("object"), &Schema{}, Mapping(Properties{}).NotEmpty()
	for _, name := range slices.Sorted(maps.Keys(types)) {
		selected := &Schema{Type: Types{"object"}, Required: []string{name}}
		entry.AllOf = append(entry.AllOf, &Schema{If: selected, Then: types[name].Named(noun + "-" + name)})
		hasType.AnyOf = append(hasType.AnyOf, selected)
		untyped.Properties[name] = types[name].Properties[name]
	}
	entry.If, entry.Else = hasType, untyped
	return entry
}
