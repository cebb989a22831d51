package doctor

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

func encodeSnapshot(t testing.TB, current, older string) []byte {
	t.Helper()
	b, err := state.EncodeState(state.State{Config: state.Config{Source: current}, History: []state.Revision{{Source: older}}})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestScanConfigSources checks that the configurations in a snapshot are found at any offset, including across
// a read buffer boundary.
func TestScanConfigSources(t *testing.T) {
	want := []string{"a: \"<b>\"\n" + strings.Repeat("#\n", 100), "older\n"}
	snap := encodeSnapshot(t, want[0], want[1])
	key := bytes.Index(snap, []byte(sourceKey))
	for shift := -2; shift <= len(sourceKey)+2; shift++ {
		var got []string
		data := append(make([]byte, 1<<20-key-shift), snap...)
		if err := scanConfigSources(bytes.NewReader(data), func(text string) { got = append(got, text) }); err != nil || !slices.Equal(got, want) {
			t.Errorf("shifted by %d: %q, %v", shift, got, err)
		}
	}
}

// newTestRedactor returns a redactor for a temporary machine, and that machine's root directory. The machine
// has a snapshot that refers to one secret file for each element of contents, and to one file that does not
// exist.
func newTestRedactor(t testing.TB, contents ...string) (*redactor, string) {
	t.Helper()
	dir := t.TempDir()
	p := config.Paths{ConfigPath: dir + "/etc/node.yaml", StateDir: dir + "/lib"}
	write := func(path string, data []byte) {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file := "a_later_kind:\n  - token_file: " + dir + "/gone\n"
	for i, c := range contents {
		path := dir + "/" + string(rune('a'+i))
		write(path, []byte(c))
		file += "  - password_file: " + path + "\n"
	}
	write(p.StateDir+"/raft/snapshots/1-2-3/state.bin", encodeSnapshot(t, "cluster: prod\n", file))
	return newRedactor(p, nil, nil), dir
}

// TestShortSecrets checks that secrets that are ordinary words or numbers are removed without making the
// remaining text unreadable or breaking JSON.
func TestShortSecrets(t *testing.T) {
	r, dir := newTestRedactor(t, "e\n", "name\n", "\ufeff1234\r\n", "true", "https://ntfy.example.org/picket\n", "https://example.org/services/webhooks/T0AB12cd\n")
	for m, want := range map[bundleMember]string{
		{"status.json", `{"name":"the name, renamed","index":1234,"ok":true}`}:    `{"name":"the [removed], renamed","index":1234,"ok":true}`,
		{"journal.txt", "picket[12345]: services of /etc/picket use 1234"}:        "picket[12345]: services of /etc/picket use [removed]",
		{"journal.txt", "POST ntfy.example.org/picket and /webhooks/T0AB12cd ok"}: "POST [removed] and /webhooks/[removed] ok",
	} {
		if got := r.redactMember(m); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	redaction := r.report()
	if !slices.Equal(redaction.Short, []string{dir + "/a"}) || strings.Contains(redaction.String(), dir+"/a\n") ||
		!strings.Contains(redaction.String(), dir+"/gone: no such file") || !slices.Contains(redaction.NotFound, dir+"/d") {
		t.Errorf("%q\n%s", redaction.Short, redaction)
	}
}

// TestSecretsOfSavedDecisions checks the secrets that only the replicated state contains or refers to. They
// must be removed from saved decisions, and from a journal that repeats them without any context.
func TestSecretsOfSavedDecisions(t *testing.T) {
	dir := t.TempDir()
	const code, s3Key, fromFile = "abcdefghijklmnopqrstuvwxyz234567", "S3secretKey0815", "FromAFile4711"
	for name, text := range map[string]string{"s3": "aws_access_key_id=AKIA01\naws_secret_access_key=" + s3Key + "\n", "login": fromFile} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	params := func(p state.Param) state.State {
		r := state.ResourceConfig{OCF: &state.OCFResource{Params: []state.Param{p}}}
		return state.State{Config: state.Config{Groups: []state.GroupConfig{{Resources: []state.ResourceConfig{r}}}}}
	}
	for secret, s := range map[string]state.State{
		code:            {Witness: "picket:192.0.2.9/shop/" + code},
		s3Key:           {Witness: "s3:https://s3.example.org/votes?ca=/etc/ca.pem&credentials=" + dir + "/s3"},
		"AgentToken42":  {Attributes: []state.Attribute{{Node: "n1", Name: "sync-token", Boot: "b1", Value: "AgentToken42"}}},
		"OldPassword99": params(state.Param{Name: "passwd", Value: "OldPassword99"}),
		fromFile:        params(state.Param{Name: "login", File: dir + "/login"}),
	} {
		text, err := plan.EncodeInput(plan.NewInput(s, plan.Facts{}, plan.Plan{}))
		if err != nil {
			t.Fatal(err)
		}
		members := []bundleMember{{decisionMemberPrefix + "1.json", string(text)}, {"journal.txt", "a program printed " + secret}}
		r := newRedactor(config.Paths{ConfigPath: dir + "/etc/node.yaml", StateDir: dir + "/lib"}, nil, members)
		for _, m := range members {
			if got := r.redactMember(m); strings.Contains(got, secret) {
				t.Errorf("%s still contains %s:\n%s", m.name, secret, got)
			}
		}
		if _, err := plan.DecodeInput([]byte(r.redactMember(members[0]))); err != nil {
			t.Errorf("the decision cannot be decoded after redacting %s: %v", secret, err)
		}
	}
}

// FuzzBundle checks that, for arbitrary store and member contents, a known secret is removed and valid JSON
// remains valid.
func FuzzBundle(f *testing.F) {
	const secret = "Tr0ub4dor&3horse"
	f.Add(encodeSnapshot(f, "password: x\n", "# -P 'y\n"))
	f.Add([]byte(`{"password=\"":["-P \\\"", "https://ntfy.sh/\u00e4"]}`))
	r, _ := newTestRedactor(f, secret)
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := scanConfigSources(bytes.NewReader(data), func(string) {}); err != nil {
			t.Error(err)
		}
		clear(r.jsonCache)
		if got := r.redactMember(bundleMember{"a.json", string(data)}); json.Valid(data) && !json.Valid([]byte(got)) {
			t.Errorf("%q became %q", data, got)
		}
		for _, name := range []string{"journal.txt", nodeMember, unitMember} {
			if got := r.redactMember(bundleMember{name, string(data) + secret + string(data)}); strings.Contains(got, secret) {
				t.Errorf("%s: %q", name, got)
			}
		}
	})
}

// FuzzSavedSecret checks that a secret attribute is removed from a saved decision, however JSON escapes it.
func FuzzSavedSecret(f *testing.F) {
	for _, seed := range []string{"", `"`, `\`, "<&>", "ü\u2028"} {
		f.Add(seed)
	}
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, middle string) {
		s := state.State{Attributes: []state.Attribute{{Node: "n1", Name: "password", Value: "Zq7Begin" + middle + "Zq7End"}}}
		text, err := plan.EncodeInput(plan.NewInput(s, plan.Facts{}, plan.Plan{}))
		if err != nil || len(middle) > 100 {
			return
		}
		saved := bundleMember{decisionMemberPrefix + "1.json", string(text)}
		r := newRedactor(config.Paths{ConfigPath: dir + "/node.yaml", StateDir: dir}, nil, []bundleMember{saved})
		if got := r.redactMember(saved); strings.Contains(got, "Zq7") {
			t.Errorf("the secret remains in:\n%s", got)
		}
	})
}
