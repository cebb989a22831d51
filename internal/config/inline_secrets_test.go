package config

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/plaintext"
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
	for key, values := range postgresqlSecrets {
		for _, value := range values {
			file := postgresqlWith(key, value)
			_, err := ParseCluster("c.yaml", []byte(file))
			isCanary := func(v SecretValue) bool { return strings.Contains(v.Text, "canary") }
			if err == nil || strings.Contains(err.Error(), "canary") || !slices.ContainsFunc(FindSecrets(file).Values, isCanary) {
				t.Errorf("%s: %s: got %v, want a refusal that masks the secret", key, value, err)
			}
		}
	}
}

// postgresqlSecrets holds, by parameter, the ways in which a PostgreSQL resource can contain a secret.
var postgresqlSecrets = map[string][]string{
	"ssl_passphrase_command": {
		"echo canary", "/bin/echo -n 'a canary'", `echo "canary"`, "echo my own canary", "printf canary", `printf '%s\n' canary`,
		"sh -c 'echo canary'", "echo canary | base64 -d", "cat <<< canary",
	},
	"archive_command": {
		"PGPASSWORD=canary barman-wal-archive backup db %p",
		"AWS_SECRET_ACCESS_KEY=canary wal-g wal-push %p",
		"WALG_LIBSODIUM_KEY=canary wal-g wal-push %p",
		"AZURE_STORAGE_KEY=canary barman-cloud-wal-archive azure://x db %p",
		"az storage blob upload --account-key canary -f %p",
		"azcopy copy %p 'https://x.example.org/wal/%f?sv=2024&sig=canary'",
		"pgbackrest --repo1-cipher-pass=canary archive-push %p",
		"sshpass -p canary scp %p backup:wal/",
		"curl -T %p -u ann:canary ftp://backup/",
		"lftp -u ann,canary -e 'put %p' backup",
		"smbclient //backup/wal -U ann%canary -c 'put %p %f'",
		"openssl enc -aes256 -k canary -in %p -out /wal/%f",
		"openssl enc -aes256 -pass pass:canary -in %p -out /wal/%f",
		"gpg --batch --passphrase canary -o /wal/%f -c %p",
		"echo canary | gpg --batch --passphrase-fd 0 -o /wal/%f -c %p",
		"7z a -pcanary /wal/%f.7z %p",
		"zip -P canary /wal/%f.zip %p",
	},
	"restore_command":  {"echo 'canary' | openssl enc -d -aes256 -pass stdin -in /wal/%f -out %p", "wget --password=canary -O %p ftp://backup/%f"},
	"primary_conninfo": {"host=db password=canary"},
	"app.conninfo":     {"host=db password = 'a canary'", "sslpassword=canary", "postgresql://ann:canary@db/", "postgresql://db/?password=canary"},
	"pg_hba": {
		"host all all samenet ldap ldapbasedn=dc=x ldapbindpasswd=canary",
		`host all all samenet ldap ldapbasedn="dc=x" ldapbindpasswd="a canary"`,
		"host all all samenet radius radiusservers=a radiussecrets=canary",
		`host all all samenet radius radiusservers="a,b" radiussecrets="""a canary"",""another canary"""`,
	},
}

// postgresqlWith returns a file with one PostgreSQL parameter, or one rule if key is pg_hba.
func postgresqlWith(key, value string) string {
	setting := fmt.Sprintf("parameters:\n    %s: %q", key, value)
	if key == "pg_hba" {
		setting = fmt.Sprintf("pg_hba:\n    - %q", value)
	}
	return fillTemplate("resource", "- postgresql: 15/main\n  max_loss: 16MB\n  "+setting)
}

// TestPostgreSQLCommandsWithoutSecret checks the commands that take their secret from elsewhere, as the advice demands.
func TestPostgreSQLCommandsWithoutSecret(t *testing.T) {
	for key, values := range map[string][]string{
		"ssl_passphrase_command": {
			"cat /etc/picket/db.secret", `echo "$(cat /etc/picket/db.secret)"`, `printf '%s' "$PHRASE"`, "echo -n $PHRASE",
			"systemd-ask-password %p", "echo %p >&2; head -1 /etc/picket/db.secret", "echo `cat /etc/picket/db.secret`",
		},
		"archive_command": {
			"echo archiving; cp -p %p /wal/%f", "echo %f | logger", "gzip -k %p", "zip /wal/%f.zip %p",
			"gpg --batch --passphrase-fd 0 -o /wal/%f -c %p < /etc/picket/db.secret",
			"openssl enc -aes256 -pass file:/etc/picket/db.secret -in %p -out /wal/%f",
			"smbclient //backup/wal -U ann -c 'put %p %f'", "WALG_LIBSODIUM_KEY_PATH=/etc/key wal-g wal-push %p",
		},
	} {
		for _, value := range values {
			if err := parseClusterText(postgresqlWith(key, value)); err != nil {
				t.Errorf("%s: %v", value, err)
			}
		}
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
		if file := fillTemplate("resource", resource); HasInlineSecrets(file) || len(readCluster(document{file: "", wasInUse: true}, []byte(file)).errs) > 0 {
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
