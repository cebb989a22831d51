package agent

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/fencing/agent/known"
)

// metadata is the description that an agent prints when it is run with -o metadata.
type metadata struct {
	params []parameter
	// canReboot is true if the agent has a reboot action. An agent without one only cuts a machine off from a
	// network or from storage, and leaves it running.
	canReboot bool
	// unknownVersion is the result of known.UnknownVersion.
	unknownVersion string
}

// parameter describes one parameter that an agent supports.
type parameter struct {
	name         string
	obsoletes    string // the name in older versions of the agent
	deprecated   bool
	required     bool
	kind         string // string, boolean, integer, second or select
	defaultValue string
	options      []string // the valid values, if kind is select
}

// parseMetadata parses the XML metadata of an agent. It returns an error if the agent lacks the actions that
// fencing requires.
func parseMetadata(b []byte) (*metadata, error) {
	var x struct {
		XMLName xml.Name `xml:"resource-agent"`
		Params  []struct {
			Name       string `xml:"name,attr"`
			Required   string `xml:"required,attr"`
			Obsoletes  string `xml:"obsoletes,attr"`
			Deprecated string `xml:"deprecated,attr"`
			Content    struct {
				Type    string `xml:"type,attr"`
				Default string `xml:"default,attr"`
				Options []struct {
					Value string `xml:"value,attr"`
				} `xml:"option"`
			} `xml:"content"`
		} `xml:"parameters>parameter"`
		Actions []struct {
			Name string `xml:"name,attr"`
		} `xml:"actions>action"`
	}
	if i := bytes.IndexByte(b, '<'); i > 0 { // skip any warning from the agent's interpreter
		b = b[i:]
	}
	d := xml.NewDecoder(bytes.NewReader(b))
	// Agents print the XML without an encoder, so it can contain HTML entities and can declare another encoding
	// although it is plain ASCII.
	d.Strict, d.Entity = false, xml.HTMLEntity
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	if err := d.Decode(&x); err != nil {
		return nil, errors.New("does not return valid fence agent metadata (-o metadata)")
	}
	m := &metadata{}
	for _, p := range x.Params {
		out := parameter{
			name:         p.Name,
			obsoletes:    p.Obsoletes,
			deprecated:   p.Deprecated == "1",
			required:     p.Required == "1",
			kind:         p.Content.Type,
			defaultValue: p.Content.Default,
		}
		for _, o := range p.Content.Options {
			out.options = append(out.options, o.Value)
		}
		m.params = append(m.params, out)
	}
	actions := map[string]bool{}
	for _, a := range x.Actions {
		actions[a.Name] = true
	}
	if !actions["off"] || !actions["status"] && !actions["monitor"] {
		return nil, errors.New("lacks the off and status actions, so it cannot serve as a fence device")
	}
	m.canReboot = actions["reboot"]
	return m, nil
}

// lookupParam returns the agent's parameter with the given name, or else the one with the corresponding newer
// or older name. It returns nil if there is none.
func (m *metadata) lookupParam(name string) *parameter {
	under, dash := strings.ReplaceAll(name, "-", "_"), strings.ReplaceAll(name, "_", "-")
	for _, n := range []string{name, known.Renamed[name], under, dash} {
		if i := slices.IndexFunc(m.params, func(p parameter) bool { return n != "" && p.name == n }); i >= 0 {
			return &m.params[i]
		}
	}
	i := slices.IndexFunc(m.params, func(p parameter) bool { return known.Renamed[p.name] == name || p.obsoletes == name })
	if i < 0 {
		return nil
	}
	return &m.params[i]
}

// configurableNames returns the names of the parameters that the cluster configuration may set.
func (m *metadata) configurableNames() (out []string) {
	for _, p := range m.params {
		if !p.deprecated && known.Renamed[p.name] == "" && known.Refused[p.name] == "" && known.Dropped[p.name] == "" {
			out = append(out, p.name)
		}
	}
	return out
}

// validValuesIfInvalid returns "" if v is a valid value for the parameter, and otherwise a description of the valid
// values.
func (p *parameter) validValuesIfInvalid(v string) string {
	switch {
	case v == p.defaultValue && v != "":
	case p.kind == "integer" || p.kind == "second":
		if n, err := strconv.Atoi(v); err != nil || n < 0 {
			return "a whole number" + map[bool]string{true: " of seconds, without a unit"}[p.kind == "second"]
		}
	case p.kind == "boolean":
		if normalizeBool(v) == "" {
			return "true or false"
		}
	case p.kind == "select":
		if len(p.options) > 0 &&
			!slices.ContainsFunc(p.options, func(o string) bool { return strings.EqualFold(o, v) }) {
			return "one of " + strings.Join(p.options, ", ")
		}
	}
	return ""
}

// normalizeBool converts a boolean to "1" or "0", as agents expect (see _parse_input_stdin in fencing.py). It
// returns "" if v is not a boolean.
func normalizeBool(v string) string {
	switch strings.ToLower(v) {
	case "1", "yes", "on", "true":
		return "1"
	case "0", "no", "off", "false":
		return "0"
	}
	return ""
}

// metadataCache holds the metadata of agents, by path. An entry is reloaded when the agent's file changes.
var metadataCache struct {
	sync.Mutex
	by map[string]cachedMetadata
}

type cachedMetadata struct {
	*metadata
	err     error
	size    int64
	modTime time.Time // modification time of the agent's file
	readAt  time.Time
}

// metadataRetry is how long a failure to read an agent's metadata stays cached.
const metadataRetry = 30 * time.Second

// loadMetadata returns the metadata of the named agent. It caches the result, because reading the metadata
// requires starting Python.
func loadMetadata(ctx context.Context, name string) (*metadata, error) {
	path, st, err := findProgram(name)
	if err != nil {
		return nil, err
	}
	metadataCache.Lock()
	cached, ok := metadataCache.by[path]
	metadataCache.Unlock()
	if ok && cached.size == st.Size() && cached.modTime.Equal(st.ModTime()) && (cached.err == nil || time.Since(cached.readAt) < metadataRetry) {
		return cached.metadata, cached.err
	}
	cached = readMetadata(ctx, path, st)
	if errors.Is(cached.err, errTimedOut) && ctx.Err() != nil && time.Since(cached.readAt) < metadataTimeout/2 {
		return nil, cached.err // do not cache a timeout that the caller's short deadline caused
	}
	metadataCache.Lock()
	defer metadataCache.Unlock()
	if metadataCache.by == nil {
		metadataCache.by = map[string]cachedMetadata{}
	}
	metadataCache.by[path] = cached
	return cached.metadata, cached.err
}

func readMetadata(ctx context.Context, path string, st os.FileInfo) cachedMetadata {
	cached := cachedMetadata{size: st.Size(), modTime: st.ModTime(), readAt: time.Now()}
	var version runResult
	var versionErr error
	var asking sync.WaitGroup
	dependsOnVersion := known.DependsOnVersion(filepath.Base(path))
	if dependsOnVersion { // Both runs start Python, and a failover may be waiting.
		asking.Go(func() { version, versionErr = runAgent(ctx, invocation{path: path, args: []string{"--version"}}) })
	}
	got, err := runAgent(ctx, invocation{path: path, args: []string{"-o", "metadata"}})
	asking.Wait()
	switch {
	case err != nil:
		cached.err = fmt.Errorf("was run with -o metadata and %w", err)
	case got.code != 0:
		cached.err = fmt.Errorf("cannot list its parameters (-o metadata exited with code %d): %s", got.code, errorLine(got, nil))
	case versionErr != nil:
		cached.err = fmt.Errorf("was run with --version and %w", versionErr)
	default:
		cached.metadata, cached.err = parseMetadata([]byte(got.stdout))
	}
	if cached.err == nil && dependsOnVersion {
		cached.unknownVersion = known.UnknownVersion(version.stdout)
	}
	return cached
}

// earlyOff returns the entry of known.EarlyOffs that applies to this version of the agent, if any.
func (m *metadata) earlyOff(agent string) (known.EarlyOff, bool) {
	e, listed := known.EarlyOffs[agent]
	return e, listed && m.lookupParam(e.Param) != nil
}

// offSemantics returns what "off" may mean for this version of the agent. A version that is not known may mean anything, as may an
// agent that is not.
func (m *metadata) offSemantics(agent string) known.OffSemantics {
	off := known.OffSemanticsOf(agent)
	if m.unknownVersion != "" {
		off.MayRun, off.SkipsStatus, off.MayBeStale = true, true, false
	}
	return off
}
