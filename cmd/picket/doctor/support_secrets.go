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
	// maxSecret is the size of the largest file that picket takes a secret from, in bytes.
	maxSecret = 64 << 10
	// minSecret is the length from which a secret is searched for. A shorter one is in every text.
	minSecret = 4
)

var (
	// ordinary is what may as well be a word of a sentence, or a number.
	ordinary = regexp.MustCompile(`^([a-z]{1,11}|[0-9]{1,5})$`)
	// lastField is the secret of a header, of a setting, and of a line of .pgpass.
	lastField = regexp.MustCompile(`[^\s:=]+=*$`)
	// nextSetting is where a further option begins.
	nextSetting = regexp.MustCompile(`[,;&][A-Za-z_-]+=`)
	inBase64    = regexp.MustCompile(`[A-Za-z0-9+/]{12,}`)
	// unitFile finds the files from which a unit has its environment and its credentials.
	unitFile = regexp.MustCompile(`(?m)^\s*(?:EnvironmentFile\s*=\s*-?|LoadCredential\s*=\s*[^:\n]+:)(/.*\S)`)
)

// newRedactor learns every secret that this machine knows of: from its keys, from the cluster files that the daemon
// has given and those on the disk, and from the members that hold settings or the replicated state.
func newRedactor(p config.Paths, clusterFiles []string, members []member) *redactor {
	r := &redactor{places: map[string]int{}, shapes: map[string]int{}, unread: map[string]string{}, short: map[string]bool{},
		read: map[string]bool{}, cleaned: map[string]cleaned{}}
	keys := filepath.Join(p.StateDir, "pki")
	for _, f := range r.list(keys) {
		if !strings.HasSuffix(f, ".pem") {
			r.learnFile(f)
		}
	}
	seen := map[[sha256.Size]byte]bool{}
	learnCluster := func(text string) {
		if sum := sha256.Sum256([]byte(text)); !seen[sum] {
			seen[sum] = true
			r.learnSettings("a cluster configuration", text)
		}
	}
	for _, text := range clusterFiles {
		learnCluster(text)
	}
	if err := storedFiles(filepath.Join(p.StateDir, "raft"), learnCluster); err != nil {
		r.unread["the cluster configurations in the state directory"] = firstLine(err.Error())
	}
	seenInState := map[string]bool{}
	for _, m := range members {
		if m.name == statusMember || strings.HasPrefix(m.name, decisionMembers) {
			r.learnState(m.text, seenInState)
		}
		switch m.name {
		case clusterMember:
			learnCluster(m.text)
		case nodeMember:
			r.learnSettings(m.name, m.text)
		case unitMember:
			r.learnShapes("the systemd unit", m.text)
			for _, f := range unitFile.FindAllStringSubmatch(m.text, -1) {
				r.learnLoose(f[1])
			}
		}
	}
	for _, f := range r.list(filepath.Dir(p.ConfigPath)) { // those of cluster files that nobody remembers, and of scripts
		if fi, err := os.Stat(f); err == nil && fi.Mode().IsRegular() && fi.Mode().Perm()&0o007 == 0 && f != p.ConfigPath {
			r.learnLoose(f)
		}
	}
	for _, name := range []string{"IPMITOOL_PASSWORD", "IPMI_PASSWORD"} {
		if v := os.Getenv(name); v != "" {
			r.learn("$"+name, v)
		}
	}
	return r
}

// list names what is in a directory.
func (r *redactor) list(dir string) (paths []string) {
	list, err := os.ReadDir(dir)
	if err != nil {
		r.unread[dir] = why(err)
	}
	for _, e := range list {
		paths = append(paths, filepath.Join(dir, e.Name()))
	}
	return paths
}

// learnSettings learns what a cluster file or a node file holds and names.
func (r *redactor) learnSettings(what, text string) {
	s := config.SecretsOf(text)
	for _, f := range s.Files {
		r.learnFile(f)
	}
	for _, v := range s.Values {
		place := what + ", at " + strings.Join(v.Keys, ".")
		if v.Address {
			r.learnAddress(place, v.Text)
		} else {
			r.learnValue(place, v.Text)
		}
	}
	for _, c := range comment.FindAllStringSubmatch(text, -1) {
		r.learnShapes("a comment in "+what, c[1])
	}
}

// learnShapes learns what looks like a secret in a text that is none as a whole.
func (r *redactor) learnShapes(place, text string) {
	found, _ := redact.FindByPattern(text)
	for _, m := range found {
		switch v := text[m.From:m.To]; {
		case m.What == redact.WebhookPath:
			r.learnAddress(place, "/"+v)
		case !ordinary.MatchString(v): // "password: see the safe"
			r.learnValue(place, v)
		}
	}
}

// learnLoose learns a file that may hold a secret: all of it where it is one line, or else what looks like one.
func (r *redactor) learnLoose(path string) {
	if text, ok := r.readFile(path); ok && strings.Contains(strings.TrimSpace(text), "\n") {
		r.learnShapes(path, text)
	} else if ok {
		r.learnContent(path, text)
	}
}

// learnFile learns a file that holds a secret.
func (r *redactor) learnFile(path string) {
	if text, ok := r.readFile(path); ok {
		r.learnContent(path, text)
	}
}

// readFile reads a file once, and notes why it cannot.
func (r *redactor) readFile(path string) (text string, ok bool) {
	if r.read[path] {
		return "", false
	}
	r.read[path] = true
	b, err := readSmall(path)
	if err != nil {
		r.unread[path] = why(err)
	}
	return strings.TrimPrefix(string(b), "\ufeff"), err == nil
}

func readSmall(path string) ([]byte, error) {
	if fi, err := os.Stat(path); err == nil && (!fi.Mode().IsRegular() || fi.Size() > maxSecret) { // a device is not opened
		return nil, fmt.Errorf("not a regular file of at most %d bytes", maxSecret)
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxSecret))
}

// why is an error without its path.
func why(err error) string {
	if e := (*fs.PathError)(nil); errors.As(err, &e) {
		return e.Err.Error()
	}
	return err.Error()
}

// learnContent learns a secret file line by line, and what programs take out of such lines.
func (r *redactor) learnContent(path, text string) {
	if !utf8.ValidString(text) { // a key as it is
		r.learn(path, text)
		return
	}
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for _, line := range lines {
		line = strings.TrimSpace(line)
		if len(lines) > 1 && (len(line) < minSecret || strings.HasPrefix(line, "-----")) || line == "" {
			continue
		}
		if strings.HasPrefix(line, "http://") || strings.HasPrefix(line, "https://") {
			r.learnAddress(path, line)
			continue
		}
		r.learn(path, line)
		if last := lastField.FindString(line); len(last) >= minSecret && !ordinary.MatchString(last) {
			r.learn(path, last)
		}
		for _, word := range inBase64.FindAllString(line, -1) {
			plain, _ := base64.RawStdEncoding.DecodeString(word) // as far as it goes
			if _, password, ok := strings.Cut(string(plain), ":"); ok && strings.Contains(line, "Basic ") {
				plain = []byte(password)
			}
			if len(plain) >= minSecret {
				r.learn(path, string(plain))
			}
		}
	}
	r.learnShapes(path, text)
}

// learnAddress learns the secret parts of an address. Words such as "services" count only in their place.
func (r *redactor) learnAddress(place, address string) {
	u, err := url.Parse(address)
	if err != nil {
		r.learn(place, address)
		return
	}
	password, _ := u.User.Password()
	n := 0
	for _, part := range redact.URLSecretParts(u) {
		if part == password || !ordinary.MatchString(part) {
			r.learn(place, part)
			n++
		}
	}
	if rest := u.RequestURI(); n == 0 && rest != "/" && u.Host != "" {
		r.places[place] += 0
		r.known.AddExact(place, u.Host+rest)
	}
}

// learnValue learns a value that may have further ones behind it, as in the options of a mount.
func (r *redactor) learnValue(place, value string) {
	if at := nextSetting.FindStringIndex(value); at != nil {
		r.known.AddExact(place, value)
		value = value[:at[0]]
	}
	if at := strings.IndexAny(value, ",;&"); at >= minSecret {
		r.learn(place, value[:at])
	}
	r.learn(place, value)
}

func (r *redactor) learn(place, secret string) {
	if len(secret) < minSecret {
		r.short[place] = true
		return
	}
	r.places[place] += 0
	r.known.Add(place, secret)
}
