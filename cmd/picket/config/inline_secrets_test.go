package config

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/plaintext"
	"github.com/picket-ha/picket/consensus/state"
)

// TestSecretInEveryKey plants secrets in the value of every key of the cluster configuration, and in a comment on every
// line. A new file must be refused, and no message may repeat the secret.
func TestSecretInEveryKey(t *testing.T) {
	keyPattern := regexp.MustCompile(`^(\s*(?:- )?\w+): (.*)$`)
	planted := 0
	for _, s := range specimens() {
		if parseClusterText(s.head+s.body+s.tail) != nil {
			continue // It is a node configuration.
		}
		lines := strings.Split(s.body, "\n")
		for i, line := range lines {
			m := keyPattern.FindStringSubmatch(line)
			if m == nil {
				continue
			}
			variants := []string{line + " # --password=canary", m[1] + ": ['https://ann:canary@example.org/']"}
			if !strings.ContainsAny(m[2], "[{") {
				variants = append(variants, line+",password=canary")
			}
			for _, v := range variants {
				changed := slices.Clone(lines)
				changed[i] = v
				c, err := ParseCluster("c.yaml", []byte(s.head+strings.Join(changed, "\n")+s.tail))
				if planted++; err == nil && len(c.Secrets) == 0 {
					t.Errorf("accepted: %s", v)
				} else if said := fmt.Sprint(err, c.Warnings); strings.Contains(said, "canary") {
					t.Errorf("%s: the secret is in the message %s", v, said)
				}
			}
		}
	}
	if planted < 500 {
		t.Errorf("only %d secrets were planted", planted)
	}
}

// TestInlineSecretsAreUnsafe checks that a secret refuses a new file with advice, that a stored file keeps its meaning, and
// that the override accepts the same line.
func TestInlineSecretsAreUnsafe(t *testing.T) {
	for _, c := range []struct{ section, line, advice string }{
		{"resource", "- {ocf: 'heartbeat:Filesystem', params: {options: 'ro,password=canary'}}", "write 'options: {file: /etc/picket/options}'"},
		{"resource", "- {script: /etc/ha.d/resource.d/db, args: [r0, --password, canary]}", "write {file: /etc/picket/web.secret} as element 3"},
		{"resource", "- {script: /etc/ha.d/resource.d/db, args: 'token=canary'}", "write 'args: [{file: /etc/picket/web.secret}]'"},
		{"resource", "- {follow: /etc/picket/scripts/leads, args: [-pass, canary]}", "as element 2"},
		{"resource", "- {systemd: haproxy} # ipmitool -H bmc -P canary", "remove the comment"},
		{"resource", "- {systemd: haproxy} # webhook: https://hooks.slack.com/services/canary", "remove the comment"},
		{"top", "alerts: [{program: /bin/tell, to: ['https://ann:canary@example.org/']}]", "write {file: /etc/picket/alert.secret} as element 1"},
		{"top", "alerts: [{webhook: 'https://ntfy.sh/canary'}]", "url_file"},
	} {
		file := fillTemplate(c.section, c.line)
		_, err := ParseCluster("c.yaml", []byte(file))
		if said := fmt.Sprint(err); !strings.Contains(said, c.advice) || strings.Contains(said, "canary") || !HasInlineSecrets(file) {
			t.Errorf("%s: got %s, want a refusal with %q", c.line, said, c.advice)
		}
		stored, err := ParseStoredCluster("c.yaml", []byte(file))
		if err != nil || len(stored.Unsafe) != 1 {
			t.Fatalf("%s: a stored file has the findings %v and the error %v", c.line, stored.Unsafe, err)
		}
		literal, err := ParseCluster("c.yaml", []byte(fillTemplate(c.section, c.line+" "+plaintext.LiteralComment)))
		if stored.Config.Source, literal.Config.Source = "", ""; err != nil || !reflect.DeepEqual(literal.Config, stored.Config) {
			t.Errorf("%s: the override gives %+v, %v", c.line, literal.Config, err)
		}
	}
}

func TestWhatIsNoSecret(t *testing.T) {
	for _, resource := range []string{
		"- {ocf: 'heartbeat:Filesystem', params: {options: {file: /etc/picket/options}}}",
		"- {ocf: 'heartbeat:Filesystem', params: {options: 'credentials=/etc/smb'}}",
		"- {ocf: 'heartbeat:Dummy', params: {token_count: 3}} " + plaintext.LiteralComment,
		"- {script: /etc/ha.d/resource.d/db, args: [--password-file, /etc/db, -P, 3306]}",
		"- {script: /etc/ha.d/resource.d/db, args: [--password, {file: /etc/picket/db}, r0]}",
		"- {script: /etc/ha.d/resource.d/db, args: [--no-password, --host, db, --token-ttl, 5]}",
		`- {script: /etc/ha.d/resource.d/db, args: ['login --password="$(cat /etc/picket/db)"']}`,
		"- {postgresql: 15/main, max_loss: 16MB, parameters: {password_encryption: scram-sha-256}}",
		"- {systemd: haproxy} # picket join ADDRESS --token-file - --name node2",
		"- {systemd: haproxy} # password: see the vault, and https://wiki.example.org/5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278",
	} {
		if file := fillTemplate("resource", resource); HasInlineSecrets(file) || len(readCluster("", []byte(file), true, nil).errs) > 0 {
			t.Errorf("%s: %v", resource, parseClusterText(file))
		}
	}
}

// TestArgumentFilesNeedTheirFormat checks that older versions never receive an argument file, which they would pass as a
// path, and that a script without one keeps the ID under which it is running.
func TestArgumentFilesNeedTheirFormat(t *testing.T) {
	for _, file := range []string{
		fillTemplate("resource", "- {script: /etc/ha.d/resource.d/db, args: [r0, ARG]}"),
		fillTemplate("resource", "- {follow: /etc/picket/scripts/leads, args: ARG}"),
		fillTemplate("resource", "- systemd: haproxy\n") + "    checks: [{command: [redis-cli, ARG]}]\n",
		fillTemplate("top", "alerts: [{program: /bin/tell, to: [ann, ARG]}]"),
	} {
		for arg, needsRule := range map[string]bool{"{file: /etc/picket/a}": true, "/etc/picket/a": false} {
			c, err := ParseStoredCluster("c.yaml", []byte(strings.Replace(file, "ARG", arg, 1)))
			if format, _ := state.RequiredFormat(&c.Config); err != nil || (format == state.RuleArgumentFiles.Format()) != needsRule {
				t.Errorf("%s with %s: format %d, %v", file, arg, format, err)
			}
			if needsRule && !slices.Contains(FindSecrets(c.Config.Source).Files, "/etc/picket/a") {
				t.Errorf("%s: a support archive would not know the file", file)
			}
		}
	}
	c, _ := ParseStoredCluster("", []byte(fillTemplate("resource", "- {script: /etc/ha.d/resource.d/db, args: [a b, --password=c]}")))
	if c.Config.Group("web").Resource("script:/etc/ha.d/resource.d/db::a b::--password=c") == nil {
		t.Errorf("the ID has changed, which restarts the resource: %+v", c.Config.Groups)
	}
}
