package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/resources/kinds"
)

// TestEveryKeyIsClassifiedForSecrets requires anyone who adds a kind or a key to declare here whether it can
// contain or refer to a secret. If it can, FindSecrets must find the file /canary or the value "canary" in each
// example, and TestSupport in package node needs a canary for it too.
func TestEveryKeyIsClassifiedForSecrets(t *testing.T) {
	harmless := strings.Fields(`identity port timeout user ca_file fingerprint insecure token agent redfish proxmox
		ip interface announce bgp_socket dad probe_wait refresh source filesystem device type fsck device_wait reserve systemd script style ocf name promote
		drbd postgresql max_loss min_standbys data_dir config_dir bin_dir may_differ program rcd severity groups link keepalive from server tls format
		tcp method status expect_regex redirects server_name cert_file interval rise fall disk lvm pgbouncer databases pause_timeout max_pause
		postgresql_login database query expect ca cluster cluster_id role links group operators log_level realtime watchdog metrics web health peers`)
	examples := map[string][]string{
		"ipmitool":         {"-I lanplus -H h -U a -f /canary", "-I lanplus -H h -U a -P canary", "-I lanplus -H h -k canary"},
		"libvirt":          {"qemu+ssh://h/system?keyfile=/canary", "qemu+ssh://a:canary@h/system"},
		"params":           {"{password_file: /canary}", "{identity_file: /canary}", "{a: {file: /canary}}", "{community: canary}", "{o: 'cred=/canary,ro'}"},
		"parameters":       {"{archive_command: 'push --password=canary %p'}", "{app.secret: canary}"},
		"restore_backup":   {"fetch --password=canary"},
		"pg_hba":           {"['host all all all ldap ldapbindpasswd=canary']", "['host all all all radius radiussecrets=canary']"},
		"options":          {"password=canary", "ro,credentials=/canary"},
		"args":             {"[--token, canary]", "[--password-file, /canary]", "[a, {file: /canary}]"},
		"follow":           {"https://a:canary@h/primary"},
		"http":             {"https://a:canary@h/health"},
		"headers":          {"{Authorization: {file: /canary}}", "{X-Site: {file: /canary}}", "{Authorization: Bearer canary}"},
		"send":             {"password=canary"},
		"command":          {"mysqladmin ping --password=canary", "[check, --token, canary]", "[check, {file: /canary}]"},
		"to":               {"['https://a:canary@h/']", "[{file: /canary}]"},
		"key_file":         {"/canary"},
		"mail":             {"{password_file: /canary}"},
		"webhook":          {"https://hooks.slack.com/services/canary"},
		"url":              {"https://example.org/?key=canary"},
		"password_file":    {"/canary"},
		"token_file":       {"/canary"},
		"url_file":         {"/canary"},
		"header_file":      {"/canary"},
		"routing_key_file": {"/canary"},
	}
	all := slices.Concat(alertKeys.known, mailKeys.Names(), webhookKeys.Names(), nodeFileKeys.Names())
	for _, k := range devices.All {
		all = append(all, k.Keys.Names()...)
	}
	for _, k := range slices.Concat(kinds.All, kinds.Checks) {
		all = append(all, k.Keys.Names()...)
	}
	for _, key := range all {
		if len(examples[key]) == 0 && !slices.Contains(harmless, key) {
			t.Errorf("key %s is not classified: add it to examples if it can contain or refer to a secret, otherwise to harmless", key)
		}
		for _, value := range examples[key] {
			s := FindSecrets("list:\n  - " + key + ": " + value + "\n")
			if !slices.Contains(s.Files, "/canary") && !slices.ContainsFunc(s.Values, func(v SecretValue) bool { return strings.HasSuffix(v.Text, "canary") }) {
				t.Errorf("FindSecrets did not find the secret in %s: %s; got %+v", key, value, s)
			}
		}
	}
}

// TestSecretWebhookURLs checks that a secret webhook URL is unsafe, and that it does not
// appear in that finding, in an error or in the displayed target ID.
func TestSecretWebhookURLs(t *testing.T) {
	for address, secret := range map[string]bool{
		"https://hooks.slack.com/triggers/canary":                                true,
		"https://a.webhook.office.com/webhookb2/canary":                          true,
		"https://discord.com/api/webhooks/1/canary":                              true,
		"https://ntfy.sh/canary":                                                 true,
		"https://chat.example.org/hooks/canary3k9x8w7e6r5t4y3u2i":                true,
		"https://example.org/canary/5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278":        true,
		"https://example.org?code=canary":                                        true,
		"{url: 'https://push.example.org/canary', format: ntfy}":                 true,
		"https://example.org/canary?team=ops":                                    false,
		"{url: 'http://canary.example.org/api/v2/alerts', format: alertmanager}": false,
	} {
		entry := "\n  - webhook: " + address
		c, err := ParseStoredCluster("c.yaml", []byte(fillTemplate("top", "alerts:"+entry)))
		if err != nil {
			t.Fatal(err)
		}
		output := fmt.Sprint(c.Unsafe, c.Warnings)
		if strings.Contains(output, "can post to this URL") != secret {
			t.Errorf("%s: %s", address, output)
		}
		_, twice := ParseCluster("c.yaml", []byte(fillTemplate("top", "alerts:"+entry+entry)))
		shown := state.RedactTargets(c.Config.Alerts[0].ID)
		if twice == nil || strings.Contains(output+shown+twice.Error(), "canary") == secret || state.RedactTargets(shown) != shown {
			t.Errorf("%s: %s: %v", address, shown, twice)
		}
	}
}

// TestSecretHeaderOverHTTP checks that a new file may not send a secret header over plain HTTP, that both
// suggested fixes work, and that ParseStoredCluster still accepts such a file.
func TestSecretHeaderOverHTTP(t *testing.T) {
	file := func(address string) []byte {
		return []byte(fillTemplate("top", "alerts:\n  - webhook: {url: '"+address+"', header_file: /etc/picket/hook}"))
	}
	_, err := ParseCluster("c.yaml", file("HTTP://example.org/hook"))
	if err == nil || !strings.Contains(err.Error(), "c.yaml:3:20: the secret header would be sent to example.org unencrypted; use an https address") {
		t.Error(err)
	}
	if c, err := ParseStoredCluster("c.yaml", file("http://example.org/hook")); err != nil || len(c.Config.Alerts) != 1 {
		t.Error(err)
	}
	for _, address := range []string{"https://example.org/hook", "http://localhost:8080/hook", "http://[::1]/hook"} {
		if _, err := ParseCluster("c.yaml", file(address)); err != nil {
			t.Error(err)
		}
	}
}
