package config

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/internal/schema"
)

// TestJSONSchemaFiles checks that the committed schemas, which the packages install, are current.
func TestJSONSchemaFiles(t *testing.T) {
	for _, fileType := range FileTypes {
		path, want := "../../packaging/schemas/"+string(fileType)+".json", JSONSchema(fileType)
		if *update {
			if err := os.WriteFile(path, want, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is out of date (%v); run: go test ./internal/config -run TestJSONSchemaFiles -update", path, err)
		}
	}
}

func resolve(s *schema.Schema) *schema.Schema {
	if s.Target != nil {
		return s.Target
	}
	return s
}

func compileJSONSchemas(t *testing.T) map[FileType]*jsonschema.Schema {
	all := map[FileType]*jsonschema.Schema{}
	for _, fileType := range FileTypes {
		doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(JSONSchema(fileType)))
		c := jsonschema.NewCompiler()
		if err == nil {
			err = c.AddResource("schema.json", doc)
		}
		if err == nil {
			all[fileType], err = c.Compile("schema.json") // This also validates the schema against draft-07.
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func validateYAML(s *jsonschema.Schema, text string) error {
	var value any
	if err := yaml.Unmarshal([]byte(text), &value); err != nil {
		return err
	}
	return s.Validate(value)
}

// parseAs parses a file without computing advice, and returns its meaning.
func parseAs(fileType FileType, text string) (any, error) {
	switch fileType {
	case NodeFile:
		n, d := readNode(&document{file: "c.yaml"}, []byte(text))
		return n, d.err()
	case BootstrapFile:
		b, d := readBootstrap("c.yaml", []byte(text), nil)
		b.Omitted = nil // A default that is written out means the same as one that is omitted.
		return b, d.err()
	}
	r := readCluster(document{file: "c.yaml"}, []byte(text))
	r.cfg.Source = ""
	return r.cfg, r.err()
}

// schemaSpecimens returns specimens that together use every key of every type of file.
func schemaSpecimens() []specimen {
	return append(specimens(), specimen{body: "cluster: prod\nseeds: [10.0.0.1, 10.0.0.2]\nsecret_file: /etc/picket/secret\n" +
		"configuration: /etc/picket/cluster.yaml\nname: node1\nrole: member\nport: 6940\nwatchdog: auto\nwitness: bmc\n" +
		"links:\n  - interface: eth0\n    address: 10.0.0.1\n"})
}

// otherSpellings are values that are unusual, but valid for some key.
var otherSpellings = []string{
	"true", "false", `"true"`, "tRUE", "null", "''", `"7"`, "+7", "1e3", "0s", "+2s", ".5m", "1m30s", "2000000µs", "'3  in 1h'", "0 in 1m",
	"node1, node2", "['node1 node2']", "[7, true]", "[null]", "'fd00::1'", "'[fd00::1]'", "'[fd00::1]:80'", "'::ffff:10.0.0.1'",
	"10.0.0.1, 10.0.0.2", "10.0.0.9/255.255.255.0", "10.0.0.9 255.255.255.0", "'[fd00::9]/64'", "12345678", "' eth0 '", "16 MiB", "root",
	"HTTPS://example.org/x", "/dev/sdb", "UUID=1234", "ocf::heartbeat:mysql", "stonith:fence_apc", "{name: gw, any: 10.0.0.1}",
	"{systemd: web}", "{mail: root}", "{watchdog: null}", "{depth: 10}", "{interface: eth0, address: 10.0.0.1}", "{profile: fast}",
}

// expressibleError matches the errors that the schemas must also find.
var expressibleError = regexp.MustCompile(`unknown key|is not allowed in|has no key|must be true or false|must be a whole number from|` +
	`is not a duration|only valid value|invalid (role|log_level|on_fail|severity|dad|tls|watchdog|realtime|script style|fsck)|` +
	`unknown (timing profile|webhook format)|is not an IP address|has no (prefix length|interface|device|type|depth)`)

// TestJSONSchemaAgreesWithParser changes one key of a specimen at a time. The schema must accept every file that
// picket accepts, and must reject the mistakes that it can express. The unit tier runs a sample.
func TestJSONSchemaAgreesWithParser(t *testing.T) {
	t.Parallel()
	const unchanged = "the specimen"
	schemas, compared, accepted, rejected := compileJSONSchemas(t), 0, 0, 0
	for _, s := range schemaSpecimens() {
		lines := splitLines(s.head + s.body + s.tail)
		fileType := DetectFileType([]byte(s.head + s.body))
		compare := func(label string, lines []string) {
			if compared++; !tier.Slow && label != unchanged && compared%5 != 0 {
				return
			}
			text := strings.Join(lines, "\n") + "\n"
			_, err := parseAs(fileType, text)
			if err != nil && !expressibleError.MatchString(firstErrorText(err)) {
				return
			}
			switch schemaErr := validateYAML(schemas[fileType], text); {
			case err == nil && schemaErr != nil:
				t.Errorf("%s: only the schema rejects the file: %v", label, schemaErr)
			case err != nil && schemaErr == nil:
				t.Errorf("%s: only picket rejects the file: %s", label, firstErrorText(err))
			case err == nil:
				accepted++
			default:
				rejected++
			}
		}
		compare(unchanged, lines)
		s.forEachMistake([]string{"colour: blue", "timeout: 20s", "interface: eth0"}, compare)
		for i := len(splitLines(s.head)); i < len(lines); i++ {
			if p, ok := parseLine(lines[i]); ok {
				for _, value := range otherSpellings {
					compare(p.key+" set to "+value, withPair(lines, i, p.key+": "+value))
				}
			}
		}
	}
	if t.Logf("both accept %d files, and both reject %d", accepted, rejected); accepted < 400 || rejected < 400 {
		t.Error("too few files were compared")
	}
}

func firstErrorText(err error) string {
	e, _ := errors.AsType[*Errors](err)
	return e.Diags[0].Text
}

// forEachMapping calls visit with each mapping in value, and with the schema that describes it.
func forEachMapping(s *schema.Schema, value any, visit func(s *schema.Schema, mapping map[string]any)) {
	if s == nil {
		return
	}
	s = resolve(s)
	for _, alternative := range s.AnyOf {
		forEachMapping(alternative, value, visit)
	}
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			forEachMapping(s.Items, item, visit)
		}
	case map[string]any:
		forEachMapping(s.Then, v, visit)
		for _, condition := range s.AllOf {
			if _, selected := v[condition.If.Required[0]]; selected {
				forEachMapping(condition.Then, v, visit)
			}
		}
		if s.Properties != nil {
			visit(s, v)
		}
		anyKey, _ := s.AdditionalProperties.(*schema.Schema)
		for key, child := range v {
			forEachMapping(s.Properties[key], child, visit)
			forEachMapping(anyKey, child, visit)
		}
	}
}

// alternatives returns s and, recursively, the schemas under its "anyOf".
func alternatives(s *schema.Schema) []*schema.Schema {
	all := []*schema.Schema{s}
	for _, a := range s.AnyOf {
		all = append(all, alternatives(a)...)
	}
	return all
}

var rangeInError = regexp.MustCompile(`must be between (\S+) and (\S+)$`)

// TestJSONSchemaValues checks what editors show against the parser: a default has the same meaning as no value, a
// range is the one that the parser enforces, and every value of an enumeration is valid in some specimen.
func TestJSONSchemaValues(t *testing.T) {
	// The Raft log distinguishes these defaults from a missing key, so their meanings are compared separately.
	storedAsWritten := map[string]state.Limit{"quarantine": state.DefaultQuarantine, "restarts": (&state.GroupConfig{}).RestartLimit()}
	isValid := map[[2]any]bool{}
	for _, s := range schemaSpecimens() {
		text := s.head + s.body + s.tail
		fileType := DetectFileType([]byte(text))
		var file any
		if err := yaml.Unmarshal([]byte(text), &file); err != nil {
			t.Fatal(err)
		}
		forEachMapping(buildJSONSchema(fileType), file, func(s *schema.Schema, mapping map[string]any) {
			for key, property := range s.Properties {
				parseWith := func(value any) (any, error) {
					original := maps.Clone(mapping)
					defer func() { clear(mapping); maps.Copy(mapping, original) }()
					if mapping[key] = value; value == nil {
						delete(mapping, key)
					}
					data, err := yaml.Marshal(file)
					if err != nil {
						t.Fatal(err)
					}
					return parseAs(fileType, string(data))
				}
				property = resolve(property)
				if _, isUsed := mapping[key]; !isUsed {
					continue
				}
				if limit, ok := storedAsWritten[key]; ok {
					if n, window, _ := parseRateLimit(property.Default.(string)); n != limit.Count || window != limit.Window {
						t.Errorf("the default of %s is %+v, not %s", key, limit, property.Default)
					}
				} else if property.Default != nil {
					without, errWithout := parseWith(nil)
					if with, err := parseWith(property.Default); (err == nil) != (errWithout == nil) || err == nil && !reflect.DeepEqual(with, without) {
						t.Errorf("%v is not the default of %s (%v)", property.Default, key, err)
					}
				}
				if _, err := parseWith("1000h"); err != nil && property.Properties == nil {
					if m := rangeInError.FindStringSubmatch(firstErrorText(err)); m != nil && !isTiming(key) && !strings.Contains(string(property.Description), "from "+m[1]+" to "+m[2]) {
						t.Errorf("%s can be from %s to %s, but its description is: %s", key, m[1], m[2], property.Description)
					}
				}
				for _, alternative := range alternatives(property) {
					for _, value := range alternative.Enum {
						_, err := parseWith(value)
						isValid[[2]any{key, value}] = isValid[[2]any{key, value}] || err == nil
					}
				}
			}
		})
	}
	for pair, ok := range isValid {
		if !ok {
			t.Errorf("the schema offers '%v: %v', which picket rejects in every specimen", pair[0], pair[1])
		}
	}
}

// TestJSONSchemaAcceptsFiles checks the configurations that the repository contains or that picket writes.
func TestJSONSchemaAcceptsFiles(t *testing.T) {
	schemas := compileJSONSchemas(t)
	check := func(name, text string) {
		t.Helper()
		fileType := DetectFileType([]byte(text))
		if _, err := parseAs(fileType, text); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if err := validateYAML(schemas[fileType], text); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, pattern := range []string{"../../examples/*.yaml", "testdata/*/good*.yaml", "../importer/*/testdata/clusters/*/cluster.yaml"} {
		files, _ := filepath.Glob(pattern)
		if len(files) == 0 {
			t.Fatalf("no file matches %s", pattern)
		}
		for _, file := range files {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(file, "importer") && parseClusterText(string(data)) != nil {
				continue // The importer reported that this file is incomplete.
			}
			check(file, string(data))
			if c, err := ParseCluster(file, data); err == nil {
				stored, _, err := ExternalizePasswords(file, c, "/etc/picket")
				if err != nil {
					t.Fatal(err)
				}
				check(file+" as picket config show prints it", stored.Config.Source)
			} else if n, err := ParseNode(file, data); err == nil {
				check(file+" as picket init writes it", string(n.Encode()))
			}
		}
	}

	// A complete configuration in the manual is an indented or fenced block that begins with the key "cluster".
	start, found := regexp.MustCompile(`^( *)(cluster: [a-z]|groups:$)`), 0
	pages, _ := filepath.Glob("../../docs/*/*.md")
	topPages, _ := filepath.Glob("../../docs/*.md")
	for _, page := range slices.Concat(pages, topPages, []string{"../../README.md"}) {
		data, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(string(data), "\n")
		for i, l := range lines {
			m := start.FindStringSubmatch(l)
			if m == nil {
				continue
			}
			block := ""
			for _, l := range lines[i:] {
				rest, ok := strings.CutPrefix(l, m[1])
				if !ok || rest == "" || rest[0] != ' ' && !linePartsPattern.MatchString(rest) {
					break
				}
				block += rest + "\n"
			}
			if m[2] == "groups:" { // The parser would also judge the nodes, which a fragment does not show.
				if err := validateYAML(schemas[ClusterFile], "cluster: prod\nnodes: {node1: {}}\n"+block); err != nil {
					t.Errorf("%s\n%s: %v", page, block, err)
				}
				continue
			}
			found++
			check(page+"\n"+block, block)
		}
	}
	if found < 3 {
		t.Errorf("only %d configurations were found in the manual", found)
	}
}

func TestDetectFileType(t *testing.T) {
	for text, want := range map[string]FileType{
		"":                                 ClusterFile,
		"cluster: prod\n# cluster_id: 1\n": ClusterFile,
		"groups: {seeds: {}}\n":            ClusterFile,
		"cluster_id: {{ id }}\n":           NodeFile,
		`{"name":"a","cluster_id":"1"}`:    NodeFile,
		"  seeds: [10.0.0.1] # nodes: 3\n": BootstrapFile,
	} {
		if got := DetectFileType(asSavedOnWindows(text)); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

// isTiming reports whether the limits of a key follow from the other timing values.
func isTiming(key string) bool {
	return slices.ContainsFunc(slices.Concat(timingKeys, heartbeatKeys), func(k durationKey) bool { return k.name == key })
}
