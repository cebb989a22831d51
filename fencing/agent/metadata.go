package agent

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/fencing/agent/known"
)

// metadata is what an agent says of itself (-o metadata).
type metadata struct {
	params []parameter
	// canReboot reports whether it can reboot: one that cannot cuts a machine off from something, and leaves it running.
	canReboot bool
}

// parameter is one that an agent knows.
type parameter struct {
	name         string
	obsoletes    string // the name that old versions of the agent know it by
	deprecated   bool
	required     bool
	kind         string // string, boolean, integer, second or select
	defaultValue string
	options      []string // of a select
}

// parseMetadata reads the XML that an agent prints.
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
	if i := bytes.IndexByte(b, '<'); i > 0 { // a warning of its interpreter
		b = b[i:]
	}
	d := xml.NewDecoder(bytes.NewReader(b))
	// It is printed by hand: HTML's entities occur, and encodings that are ASCII in fact.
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

// lookupParam returns a parameter as the agent knows it: by that name, by the one that took its place, or by the old one.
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

// configurableNames are the parameters that can be written.
func (m *metadata) configurableNames() (out []string) {
	for _, p := range m.params {
		if !p.deprecated && known.Renamed[p.name] == "" && known.Refused[p.name] == "" && known.Dropped[p.name] == "" {
			out = append(out, p.name)
		}
	}
	return out
}

// checkValue says what a value of the parameter should be; "" where nothing is wrong.
func (p *parameter) checkValue(v string) string {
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

// normalizeBool is a boolean as agents want it, 1 or 0, or "" (fencing.py, _parse_input_stdin).
func normalizeBool(v string) string {
	switch strings.ToLower(v) {
	case "1", "yes", "on", "true":
		return "1"
	case "0", "no", "off", "false":
		return "0"
	}
	return ""
}

// metadataCache has the descriptions of agents by their files. A file that changes is read again.
var metadataCache struct {
	sync.Mutex
	by map[string]cachedMetadata
}

type cachedMetadata struct {
	*metadata
	err     error
	size    int64
	modTime time.Time // of the file
	readAt  time.Time
}

// metadataRetry is how long an agent that could not describe itself is left alone.
const metadataRetry = 30 * time.Second

// loadMetadata returns an agent's metadata. That takes a start of python, so it is asked once.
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
		return nil, cached.err // it was given less time than it may take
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
	got, err := runAgent(ctx, invocation{path: path, args: []string{"-o", "metadata"}})
	switch {
	case err != nil:
		cached.err = fmt.Errorf("was run with -o metadata and %w", err)
	case got.code != 0:
		cached.err = fmt.Errorf("cannot list its parameters (-o metadata exited with code %d): %s", got.code, errorLine(got, nil))
	default:
		cached.metadata, cached.err = parseMetadata([]byte(got.stdout))
	}
	return cached
}
