package doctor

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
)

const (
	// maxSecretFileSize is the size in bytes of the largest file from which picket reads a secret.
	maxSecretFileSize = 64 << 10
	// minSecretLength is the minimum length of a secret to search for. A shorter one would match almost any
	// text.
	minSecretLength = 4
)

var (
	// ordinaryWordPattern matches text that could equally be an ordinary word or number.
	ordinaryWordPattern = lazyregexp.New(`^([a-z]{1,11}|[0-9]{1,5})$`)
	// lastFieldPattern matches the last field of a line, which is the secret in an HTTP header, a setting or a
	// .pgpass entry.
	lastFieldPattern = lazyregexp.New(`[^\s:=]+=*$`)
	// nextOptionPattern matches the start of the next option in a list of NAME=VALUE options.
	nextOptionPattern = lazyregexp.New(`[,;&][A-Za-z_-]+=`)
	base64Pattern     = lazyregexp.New(`[A-Za-z0-9+/]{12,}`)
	// unitSecretFilePattern captures the paths from which a systemd unit loads its environment and credentials.
	unitSecretFilePattern = lazyregexp.New(`(?m)^\s*(?:EnvironmentFile\s*=\s*-?|LoadCredential\s*=\s*[^:\n]+:)(/.*\S)`)
)

// newRedactor returns a redactor that has learned every secret available on this machine. The sources are the
// node's keys, the cluster configurations from the daemon (clusterFiles) and on disk, the members that hold
// settings or the replicated state, private files in the configuration directory, and ipmitool's environment
// variables.
func newRedactor(p config.Paths, clusterFiles []string, members []bundleMember) *redactor {
	r := &redactor{hitsBySource: map[string]int{}, hitsByPattern: map[string]int{}, unreadable: map[string]string{}, tooShort: map[string]bool{},
		visited: map[string]bool{}, jsonCache: map[string]redactedString{}}
	keys := filepath.Join(p.StateDir, "pki")
	for _, f := range r.listDir(keys) {
		if !strings.HasSuffix(f, ".pem") {
			r.learnSecretFile(f)
		}
	}
	seen := map[[sha256.Size]byte]bool{}
	learnCluster := func(text string) {
		if sum := sha256.Sum256([]byte(text)); !seen[sum] {
			seen[sum] = true
			r.learnConfig("a cluster configuration", text)
		}
	}
	for _, text := range clusterFiles {
		learnCluster(text)
	}
	if err := scanStoredConfigs(filepath.Join(p.StateDir, "raft"), learnCluster); err != nil {
		r.unreadable["the cluster configurations in the state directory"] = firstLine(err.Error())
	}
	seenInState := map[string]bool{}
	for _, m := range members {
		if m.name == statusMember || strings.HasPrefix(m.name, decisionMemberPrefix) {
			r.learnState(m.text, seenInState)
		}
		switch m.name {
		case clusterMember:
			learnCluster(m.text)
		case nodeMember:
			r.learnConfig(m.name, m.text)
		case unitMember:
			r.learnByPattern("the systemd unit", m.text)
			for _, f := range unitSecretFilePattern.FindAllStringSubmatch(m.text, -1) {
				r.learnPossibleSecretFile(f[1])
			}
		}
	}
	// Private files in this directory may hold the secrets of scripts, or of configurations that are no longer
	// stored.
	for _, f := range r.listDir(filepath.Dir(p.ConfigPath)) {
		if fi, err := os.Stat(f); err == nil && fi.Mode().IsRegular() && fi.Mode().Perm()&0o007 == 0 && f != p.ConfigPath {
			r.learnPossibleSecretFile(f)
		}
	}
	for _, name := range []string{"IPMITOOL_PASSWORD", "IPMI_PASSWORD"} {
		if v := os.Getenv(name); v != "" {
			r.addSecret("$"+name, v)
		}
	}
	return r
}

// listDir returns the paths of the entries in dir. If dir is unreadable, it records the reason.
func (r *redactor) listDir(dir string) (paths []string) {
	list, err := os.ReadDir(dir)
	if err != nil {
		r.unreadable[dir] = errorWithoutPath(err)
	}
	for _, e := range list {
		paths = append(paths, filepath.Join(dir, e.Name()))
	}
	return paths
}

// learnConfig learns the secrets that a cluster or node configuration contains or refers to, including those in
// comments.
func (r *redactor) learnConfig(what, text string) {
	s := config.FindSecrets(text)
	for _, f := range s.Files {
		r.learnSecretFile(f)
	}
	for _, v := range s.Values {
		source := what + ", at " + strings.Join(v.Keys, ".")
		if v.Address {
			r.learnURL(source, v.Text)
		} else {
			r.learnValue(source, v.Text)
		}
	}
	for _, c := range yamlCommentPattern.FindAllStringSubmatch(text, -1) {
		r.learnByPattern("a comment in "+what, c[1])
	}
}

// learnByPattern learns the parts of text that look like secrets. It is for text that is not a secret as a
// whole.
func (r *redactor) learnByPattern(source, text string) {
	found, _ := redact.FindByPattern(text)
	for _, m := range found {
		switch v := text[m.From:m.To]; {
		case m.What == redact.WebhookPath:
			r.learnURL(source, "/"+v)
		case !ordinaryWordPattern.MatchString(v): // Skip prose such as "password: see the safe".
			r.learnValue(source, v)
		}
	}
}

// learnPossibleSecretFile learns from a file that may or may not hold a secret. A file with a single line is
// treated as a secret, and a longer file is searched for patterns.
func (r *redactor) learnPossibleSecretFile(path string) {
	if text, ok := r.readFileOnce(path); ok && strings.Contains(strings.TrimSpace(text), "\n") {
		r.learnByPattern(path, text)
	} else if ok {
		r.learnFileContent(path, text)
	}
}

// learnSecretFile learns the contents of a file that is known to hold a secret.
func (r *redactor) learnSecretFile(path string) {
	if text, ok := r.readFileOnce(path); ok {
		r.learnFileContent(path, text)
	}
}

// readFileOnce returns the contents of a file. It returns false if the file was already visited, or if it is
// unreadable, in which case it records the reason.
func (r *redactor) readFileOnce(path string) (text string, ok bool) {
	if r.visited[path] {
		return "", false
	}
	r.visited[path] = true
	b, err := readSmallFile(path)
	if err != nil {
		r.unreadable[path] = errorWithoutPath(err)
	}
	return strings.TrimPrefix(string(b), "\ufeff"), err == nil
}

func readSmallFile(path string) ([]byte, error) {
	// Check first, so that a device is never opened.
	if fi, err := os.Stat(path); err == nil && (!fi.Mode().IsRegular() || fi.Size() > maxSecretFileSize) {
		return nil, fmt.Errorf("not a regular file of at most %d bytes", maxSecretFileSize)
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxSecretFileSize))
}

// errorWithoutPath returns the text of err without the operation and path of an fs.PathError.
func errorWithoutPath(err error) string {
	if e := (*fs.PathError)(nil); errors.As(err, &e) {
		return e.Err.Error()
	}
	return err.Error()
}

// learnFileContent learns each line of a secret file, and the parts that programs extract from such lines: the
// last field, the secret parts of a URL, and decoded base64.
func (r *redactor) learnFileContent(path, text string) {
	if !utf8.ValidString(text) { // The file is a raw binary key.
		r.addSecret(path, text)
		return
	}
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for _, line := range lines {
		line = strings.TrimSpace(line)
		if len(lines) > 1 && (len(line) < minSecretLength || strings.HasPrefix(line, "-----")) || line == "" {
			continue
		}
		if strings.HasPrefix(line, "http://") || strings.HasPrefix(line, "https://") {
			r.learnURL(path, line)
			continue
		}
		r.addSecret(path, line)
		if last := lastFieldPattern.FindString(line); len(last) >= minSecretLength && !ordinaryWordPattern.MatchString(last) {
			r.addSecret(path, last)
		}
		for _, word := range base64Pattern.FindAllString(line, -1) {
			plain, _ := base64.RawStdEncoding.DecodeString(word) // On error, use the part that was decoded.
			if _, password, ok := strings.Cut(string(plain), ":"); ok && strings.Contains(line, "Basic ") {
				plain = []byte(password)
			}
			if len(plain) >= minSecretLength {
				r.addSecret(path, string(plain))
			}
		}
	}
	r.learnByPattern(path, text)
}

// learnURL learns the secret parts of a URL. Ordinary words such as "services" are not learned on their own; if
// the URL has no other secret part, its host and path are learned together.
func (r *redactor) learnURL(source, address string) {
	u, err := url.Parse(address)
	if err != nil {
		r.addSecret(source, address)
		return
	}
	password, _ := u.User.Password()
	n := 0
	for _, part := range redact.URLSecretParts(u) {
		if part == password || !ordinaryWordPattern.MatchString(part) {
			r.addSecret(source, part)
			n++
		}
	}
	if rest := u.RequestURI(); n == 0 && rest != "/" && u.Host != "" {
		r.hitsBySource[source] += 0
		r.known.AddExact(source, u.Host+rest)
	}
}

// learnValue learns a value that may be followed by further options, as in a list of mount options.
func (r *redactor) learnValue(source, value string) {
	if at := nextOptionPattern.FindStringIndex(value); at != nil {
		r.known.AddExact(source, value)
		value = value[:at[0]]
	}
	if at := strings.IndexAny(value, ",;&"); at >= minSecretLength {
		r.addSecret(source, value[:at])
	}
	r.addSecret(source, value)
}

// addSecret adds secret to the known secrets under the name source. If it is too short to search for, only the
// source is recorded.
func (r *redactor) addSecret(source, secret string) {
	if len(secret) < minSecretLength {
		r.tooShort[source] = true
		return
	}
	r.hitsBySource[source] += 0
	r.known.Add(source, secret)
}

// sourceKey is the JSON key that precedes the text of a cluster configuration in Raft log entries and snapshots
// (in state.Config and state.Revision).
const sourceKey = `"source":`

// scanStoredConfigs calls found with the text of each cluster configuration in the Raft log and snapshots under
// dir. It searches the raw bytes instead of opening the store, because a bundle is often needed when the store
// is damaged or is locked by a hung daemon.
func scanStoredConfigs(dir string, found func(text string)) error {
	var errs []error
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var f *os.File
			if f, err = os.Open(path); err == nil {
				err = errors.Join(scanConfigSources(f, found), f.Close())
			}
		}
		if path == dir || !errors.Is(err, fs.ErrNotExist) { // A file may vanish, because a running daemon deletes old snapshots.
			errs = append(errs, err)
		}
		return nil
	})
	return errors.Join(append(errs, err)...)
}

// scanConfigSources calls found with the value of each JSON string in f that follows sourceKey.
func scanConfigSources(f io.ReaderAt, found func(text string)) error {
	const maxEscapeLength = 6 // maximum bytes of JSON per byte of text
	in := bufio.NewReaderSize(io.NewSectionReader(f, 0, 1<<62), 1<<20)
	for at := int64(0); ; {
		chunk, err := in.Peek(in.Size())
		if err != nil && err != io.EOF {
			return err
		}
		for from := 0; ; {
			i := bytes.Index(chunk[from:], []byte(sourceKey+`"`))
			if i < 0 {
				break
			}
			from += i + len(sourceKey)
			var text string
			if json.NewDecoder(io.NewSectionReader(f, at+int64(from), maxEscapeLength*state.MaxConfigSource+2)).Decode(&text) == nil {
				found(text)
			}
		}
		if err == io.EOF {
			return nil
		}
		// Keep an overlap, because the key may span two chunks. Discard cannot fail, since the bytes are
		// buffered.
		n, _ := in.Discard(len(chunk) - len(sourceKey))
		at += int64(n)
	}
}
