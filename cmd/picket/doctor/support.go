package doctor

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// Size limits of one member and of the whole support bundle, in bytes before compression.
const (
	maxMemberSize = 4 << 20
	maxBundleSize = 48 << 20
)

// bundle holds the collected files of a support bundle. They contain secrets until WriteSupportBundle redacts
// them.
type bundle struct {
	members []bundleMember
	size    int
}

// bundleMember is one file in the archive.
type bundleMember struct{ name, text string }

func (b *bundle) add(name, text string) {
	b.members = append(b.members, bundleMember{name, text})
	b.size += min(len(text), maxMemberSize)
}

// addResult adds the result of f as a member, encoded as JSON unless it is a string or a byte slice. If f
// fails, it adds the error as NAME.missing instead.
func (b *bundle) addResult(name string, f func() (any, error)) {
	v, err := f()
	if err != nil {
		b.add(name+".missing", err.Error()+"\n")
		return
	}
	switch v := v.(type) {
	case []byte:
		b.add(name, string(v))
	case string:
		b.add(name, v)
	default:
		text, err := json.MarshalIndent(v, "", "  ")
		if err != nil {
			text = []byte(err.Error())
		}
		b.add(name, string(text)+"\n")
	}
}

// WriteSupportBundle writes a gzipped tar archive of diagnostic information about this node to w, and returns a
// summary of the secrets that it removed. Information that cannot be collected is noted in the archive. An
// error means that writing to w failed.
func WriteSupportBundle(ctx context.Context, o Options, w io.Writer) (Redaction, error) {
	c := control.NewClient(o.Socket)
	queryCtx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	files := fetchConfigHistory(queryCtx, c)
	var b bundle
	b.add("version.txt", "picket "+o.Version+"\n")
	b.addResult(clusterMember, func() (any, error) {
		t, err := c.Config(queryCtx, 0)
		return t.Source, err
	})
	b.addDaemonState(queryCtx, c)
	b.addResult("doctor.json", func() (any, error) { return RunChecks(queryCtx, o), nil })
	b.addResult(nodeMember, func() (any, error) { return os.ReadFile(o.ConfigPath) })
	b.addToolOutput(ctx)
	b.addStateFiles(o.StateDir)
	r := newRedactor(o.Paths, files, b.members)
	var contents strings.Builder
	for i := range b.members {
		m := &b.members[i]
		// Redact before truncating, because a partial secret would not be recognized.
		if m.text = r.redactMember(*m); len(m.text) > maxMemberSize {
			m.text = "[beginning truncated]\n" + m.text[len(m.text)-maxMemberSize+64:]
		}
		fmt.Fprintf(&contents, "%-28s %d bytes\n", m.name, len(m.text))
	}
	now, redaction := time.Now(), r.report()
	b.add("README", "This picket support bundle was created at "+now.UTC().Format(time.RFC3339)+". "+redactionMarker+" marks removed text.\nA file named NAME.missing explains why NAME could not be collected.\n\n"+redaction.String()+"\n"+contents.String())
	return redaction, b.write(w, now)
}

func (b *bundle) write(w io.Writer, at time.Time) error {
	z := gzip.NewWriter(w)
	t := tar.NewWriter(z)
	for _, m := range b.members {
		err := t.WriteHeader(&tar.Header{Name: "picket-support/" + m.name, Mode: 0o600, Size: int64(len(m.text)), ModTime: at, Format: tar.FormatPAX})
		if err != nil {
			return err
		}
		if _, err := io.WriteString(t, m.text); err != nil {
			return err
		}
	}
	return errors.Join(t.Close(), z.Close())
}

// fetchConfigHistory returns the text of every cluster configuration that the daemon can provide. The leader
// may have one that is not on this node's disk.
func fetchConfigHistory(ctx context.Context, c *control.Client) (out []string) {
	list, _ := c.ConfigHistory(ctx) // Without a daemon, newRedactor still finds them in the state directory.
	for _, r := range list {
		if t, err := c.Config(ctx, r.Revision); err == nil {
			out = append(out, t.Source)
		}
	}
	return out
}

// addDaemonState adds the daemon's status, histories, metrics and events.
func (b *bundle) addDaemonState(ctx context.Context, c *control.Client) {
	b.addResult(statusMember, func() (any, error) { return c.Status(ctx) })
	b.addResult("local.json", func() (any, error) { return c.Local(ctx) })
	b.addResult("fence-history.json", func() (any, error) { return c.FenceHistory(ctx) })
	b.addResult("config-history.json", func() (any, error) { return c.ConfigHistory(ctx) })
	b.addResult("metrics.prom", func() (any, error) { return c.Metrics(ctx) })
	b.addResult("events.ndjson", func() (any, error) {
		var out bytes.Buffer
		enc := json.NewEncoder(&out)
		err := c.Events(ctx, 0, false, func(e control.Event) error { return enc.Encode(e) })
		return out.Bytes(), err
	})
}

// addToolOutput adds the output of system commands that show the network, the daemon's journal and its systemd
// units.
func (b *bundle) addToolOutput(ctx context.Context) {
	for _, t := range [][]string{
		{"network/address.txt", "ip", "-d", "address"}, {"network/route.txt", "ip", "route", "show", "table", "all"}, {"network/neighbour.txt", "ip", "neighbour"},
		{"network/counters.txt", "ip", "-s", "link"}, {"network/nft.txt", "nft", "list", "ruleset"}, {"system/uname.txt", "uname", "-a"},
		{"journal.txt", "journalctl", "-u", "picket.service", "-u", "picket-*", "-n", "20000", "--no-pager", "-o", "short-iso-precise"},
		{unitMember, "systemctl", "cat", "picket.service", "picket-launcher*.service"},
	} {
		b.addResult(t[0], func() (any, error) { return runTool(ctx, t[1], t[2:]...) })
	}
}

// addStateFiles adds the small metadata files of the state directory, a listing of the directory, and as many
// saved decisions as fit, newest first. It adds no content from pki/ or from the Raft log.
func (b *bundle) addStateFiles(dir string) {
	for _, name := range []string{"peers.json", "timing.json", "seen.json", "raft/identity.json"} {
		b.addResult("state/"+filepath.Base(name), func() (any, error) { return os.ReadFile(filepath.Join(dir, name)) })
	}
	b.addResult("state/files.txt", func() (any, error) {
		var out strings.Builder
		err := filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if fi, err := d.Info(); err == nil {
				fmt.Fprintf(&out, "%s %10d %s %s\n", fi.Mode(), fi.Size(), fi.ModTime().UTC().Format(time.RFC3339), strings.TrimPrefix(p, dir))
			}
			return nil
		})
		return out.String(), err
	})
	list, err := os.ReadDir(filepath.Join(dir, "decisions"))
	if err != nil {
		return // No decisions were saved.
	}
	for _, e := range slices.Backward(list) {
		fi, err := e.Info()
		if err != nil || !fi.Mode().IsRegular() || fi.Size() > maxMemberSize || b.size+int(fi.Size()) > maxBundleSize-maxMemberSize {
			continue
		}
		b.addResult(decisionMemberPrefix+e.Name(), func() (any, error) { return os.ReadFile(filepath.Join(dir, "decisions", e.Name())) })
	}
}
