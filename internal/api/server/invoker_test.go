package server

import (
	"strings"
	"testing"
	"unicode"
)

func lookUpTestUser(uid uint32) string {
	return map[uint32]string{1000: "alice", 1001: "deploy", 1002: "x(uid 5)"}[uid]
}

// TestAuditName checks how root is recorded after each way of becoming root.
func TestAuditName(t *testing.T) {
	const unset = "4294967295"
	for _, c := range []struct{ name, loginUID, environ, want string }{
		{"service", unset, "PATH=/bin", ""},
		{"kernel without audit support", "", "", ""},
		{"root login", "0", "SUDO_UID=0 SUDO_USER=root", ""},
		{"sudo", "1000", "SUDO_UID=1000 SUDO_USER=alice", "alice as "},
		{"su", "1000", "", "alice as "},
		{"sudo in a root shell", "1000", "SUDO_UID=0 SUDO_USER=root", "alice as "},
		{"sudo in a container", unset, "SUDO_UID=1500 SUDO_USER=carol@example.org", "carol@example.org as "},
		{"sudo from another account", "1000", "SUDO_UID=1001 SUDO_USER=deploy", "alice as deploy as "},
		{"pkexec", unset, "PKEXEC_UID=1000", "alice as "},
		{"doas", "1000", "DOAS_USER=alice", "alice as "},
		{"doas in a container", unset, "DOAS_USER=alice", "alice as "},
		{"unknown user", "1500", "", "#1500 as "},
		{"unmapped user", "65534", "", ""},
		{"misleading account name", "1002", "", "#1002 as "},
		{"misleading variables", unset, "SUDO_UID=1000 SUDO_USER=bob(uid DOAS_USER=a\nb PKEXEC_UID=-1", "alice as "},
	} {
		invokers := parseInvokers(c.loginUID, strings.ReplaceAll(c.environ, " ", "\x00"), lookUpTestUser)
		if got, want := auditName(Peer{Known: true}, invokers), c.want+"root(uid 0)"; got != want {
			t.Errorf("%s: got %q, want %q", c.name, got, want)
		}
	}
}

// FuzzInvokers checks that whatever a root process has in its environment, its audit name is one short line that
// every version recognizes as root.
func FuzzInvokers(f *testing.F) {
	f.Add("1000", "SUDO_UID=1001\x00SUDO_USER=deploy\x00DOAS_USER=x(uid 1)\x00PKEXEC_UID=1002")
	f.Fuzz(func(t *testing.T, loginUID, environ string) {
		got := auditName(Peer{Known: true}, parseInvokers(loginUID, environ, lookUpTestUser))
		if _, uid, _ := strings.Cut(got, "(uid "); uid != "0)" || len(got) > 220 || strings.ContainsFunc(got, unicode.IsControl) || strings.Contains(got, ",") {
			t.Errorf("audit name %q", got)
		}
	})
}
