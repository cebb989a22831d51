package doctor

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/redact"
)

const (
	// maxSecretFileSize is the size of the largest file that picket takes a secret from, in bytes.
	maxSecretFileSize = 64 << 10
	// minSecretLength is the length from which a secret is searched for. A shorter one is in every text.
	minSecretLength = 4
)

var (
	// ordinaryWordPattern is what may as well be a word of a sentence, or a number.
	ordinaryWordPattern = regexp.MustCompile(`^([a-z]{1,11}|[0-9]{1,5})$`)
	// lastFieldPattern is the secret of a header, of a setting, and of a line of .pgpass.
	lastFieldPattern = regexp.MustCompile(`[^\s:=]+=*$`)
	// nextOptionPattern is where a further option begins.
	nextOptionPattern = regexp.MustCompile(`[,;&][A-Za-z_-]+=`)
	base64Pattern     = regexp.MustCompile(`[A-Za-z0-9+/]{12,}`)
	// unitSecretFilePattern finds the files from which a unit has its environment and its credentials.
	unitSecretFilePattern = regexp.MustCompile(`(?m)^\s*(?:EnvironmentFile\s*=\s*-?|LoadCredential\s*=\s*[^:\n]+:)(/.*\S)`)
)

// newRedactor learns every secret that this machine knows of: from its keys, from the cluster files that the daemon
// has given and those on the disk, and from the members that hold settings or the replicated state.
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
	for _, f := range r.listDir(filepath.Dir(p.ConfigPath)) { // those of cluster files that nobody remembers, and of scripts
		if fi, err := os.Stat(f); err == nil && fi.Mode().IsRegular() && fi.Mode().Perm()&0o007 == 0 && f != p.ConfigPath {
			r.learnPossibleSecretFile(f)
		}
	}
	for _, name := range []string{"IPMITOOL_PASSWORD", "IPMI_PASSWORD"} {
		if v := os.Getenv(name); v != "" {
			r.learn("$"+name, v)
		}
	}
	return r
}

// listDir names what is in a directory.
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

// learnConfig learns what a cluster file or a node file holds and names.
func (r *redactor) learnConfig(what, text string) {
	s := config.SecretsOf(text)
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

// learnByPattern learns what looks like a secret in a text that is none as a whole.
func (r *redactor) learnByPattern(source, text string) {
	found, _ := redact.FindByPattern(text)
	for _, m := range found {
		switch v := text[m.From:m.To]; {
		case m.What == redact.WebhookPath:
			r.learnURL(source, "/"+v)
		case !ordinaryWordPattern.MatchString(v): // "password: see the safe"
			r.learnValue(source, v)
		}
	}
}

// learnPossibleSecretFile learns a file that may hold a secret: all of it where it is one line, or else what looks like one.
func (r *redactor) learnPossibleSecretFile(path string) {
	if text, ok := r.readFile(path); ok && strings.Contains(strings.TrimSpace(text), "\n") {
		r.learnByPattern(path, text)
	} else if ok {
		r.learnFileContent(path, text)
	}
}

// learnSecretFile learns a file that holds a secret.
func (r *redactor) learnSecretFile(path string) {
	if text, ok := r.readFile(path); ok {
		r.learnFileContent(path, text)
	}
}

// readFile reads a file once, and notes why it cannot.
func (r *redactor) readFile(path string) (text string, ok bool) {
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
	if fi, err := os.Stat(path); err == nil && (!fi.Mode().IsRegular() || fi.Size() > maxSecretFileSize) { // a device is not opened
		return nil, fmt.Errorf("not a regular file of at most %d bytes", maxSecretFileSize)
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxSecretFileSize))
}

// errorWithoutPath is an error without its path.
func errorWithoutPath(err error) string {
	if e := (*fs.PathError)(nil); errors.As(err, &e) {
		return e.Err.Error()
	}
	return err.Error()
}

// learnFileContent learns a secret file line by line, and what programs take out of such lines.
func (r *redactor) learnFileContent(path, text string) {
	if !utf8.ValidString(text) { // a key as it is
		r.learn(path, text)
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
		r.learn(path, line)
		if last := lastFieldPattern.FindString(line); len(last) >= minSecretLength && !ordinaryWordPattern.MatchString(last) {
			r.learn(path, last)
		}
		for _, word := range base64Pattern.FindAllString(line, -1) {
			plain, _ := base64.RawStdEncoding.DecodeString(word) // as far as it goes
			if _, password, ok := strings.Cut(string(plain), ":"); ok && strings.Contains(line, "Basic ") {
				plain = []byte(password)
			}
			if len(plain) >= minSecretLength {
				r.learn(path, string(plain))
			}
		}
	}
	r.learnByPattern(path, text)
}

// learnURL learns the secret parts of an address. Words such as "services" count only in their place.
func (r *redactor) learnURL(source, address string) {
	u, err := url.Parse(address)
	if err != nil {
		r.learn(source, address)
		return
	}
	password, _ := u.User.Password()
	n := 0
	for _, part := range redact.URLSecretParts(u) {
		if part == password || !ordinaryWordPattern.MatchString(part) {
			r.learn(source, part)
			n++
		}
	}
	if rest := u.RequestURI(); n == 0 && rest != "/" && u.Host != "" {
		r.hitsBySource[source] += 0
		r.known.AddExact(source, u.Host+rest)
	}
}

// learnValue learns a value that may have further ones behind it, as in the options of a mount.
func (r *redactor) learnValue(source, value string) {
	if at := nextOptionPattern.FindStringIndex(value); at != nil {
		r.known.AddExact(source, value)
		value = value[:at[0]]
	}
	if at := strings.IndexAny(value, ",;&"); at >= minSecretLength {
		r.learn(source, value[:at])
	}
	r.learn(source, value)
}

func (r *redactor) learn(source, secret string) {
	if len(secret) < minSecretLength {
		r.tooShort[source] = true
		return
	}
	r.hitsBySource[source] += 0
	r.known.Add(source, secret)
}
