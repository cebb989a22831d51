package keepalived

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// TestMail checks that valid recipients, senders and servers are imported into 'alerts', and that all other
// email settings are reported.
func TestMail(t *testing.T) {
	many := ""
	for i := range 40 {
		many += fmt.Sprintf("u%d@example.org\n", i)
	}
	const to = "notification_email {\nann@example.org\n}\n"
	for _, x := range []struct {
		name, a, b string // global_defs of the two nodes
		want       string // recipients, sender and server
		says       []string
	}{
		{
			"all recipients, and each node's own sender",
			to + "notification_email_from a@example.org\nsmtp_server mail.example.org 587\nsmtp_alert",
			"notification_email { <Ann@example.org> bob@example.org }\nnotification_email_from b@example.org\nsmtp_server mail.example.org:587",
			"ann@example.org bob@example.org; ; mail.example.org:587",
			[]string{"notification_email_from has several values", "'smtp_alert': 'alerts' in the cluster configuration sets"},
		},
		{
			"two servers", to + "smtp_server ::1", to + "smtp_server 10.0.0.9 25\nnotification_email_from ha@example.org",
			"ann@example.org; ha@example.org; [::1]:25",
			[]string{"several mail servers ([::1]:25 and", "because smtp_alert was not set"},
		},
		{
			"users of the node", "notification_email {\nroot\nroot@localhost\n}", "", "root@localhost; ; localhost:25",
			[]string{"each node needs a local mail server"},
		},
		{
			"users of nowhere", "notification_email {\nroot\nx@y@z\nann@example.org\n}\nsmtp_server 10.0.0.9", "",
			"ann@example.org; ; 10.0.0.9:25", []string{"invalid email addresses were not imported: root and x@y@z"},
		},
		{
			"the example", "notification_email {\nacassen@firewall.loc\nann@example.org\n}\n" +
				"notification_email_from Alexandre.Cassen@firewall.loc", "", "ann@example.org; ; localhost:25",
			[]string{"sample configuration were not imported: acassen@firewall.loc", "Alexandre.Cassen@firewall.loc is invalid or a sample address"},
		},
		{"too many", "notification_email {\n" + many + "}", "", "32", []string{"u32@example.org, u33"}},
		{"off", to + "smtp_alert off", to, "", []string{"smtp_alert is off, so no email alert"}},
		{"nobody", "smtp_server 10.0.0.9", "", "", []string{"'smtp_server 10.0.0.9': notification_email has no recipients"}},
		{"no server", to + "smtp_server 10.0.0.9 smtp", "", "ann@example.org; ; localhost:25", []string{"10.0.0.9 smtp is not a valid host and port"}},
	} {
		const instance = "vrrp_instance V {\ninterface eth0\nvirtual_ipaddress {\n10.0.0.1/24\n}\n}\n"
		var sources []Source
		for i, g := range []string{x.a, x.b} {
			sources = append(sources, Source{Node: fmt.Sprintf("n%d", i), Text: []byte("global_defs {\n" + g + "\n}\n" + instance)})
		}
		r, err := Import(sources, Options{})
		if err != nil {
			t.Fatalf("%s: %v", x.name, err)
		}
		c, err := config.ParseCluster("x", []byte(r.ClusterFile()))
		if err != nil {
			t.Fatalf("%s: %v\n%s", x.name, err, r.ClusterFile())
		}
		var names []string
		got := ""
		for _, a := range c.Config.Alerts {
			names = append(names, a.Mail.To)
			got = strings.Join(names, " ") + "; " + a.Mail.From + "; " + a.Mail.Server
		}
		if x.want == "32" {
			got = fmt.Sprint(len(names))
		}
		all := converttest.FormatFindings(r)
		if got != x.want {
			t.Errorf("%s: got alert recipients %q, want %q\n%s", x.name, got, x.want, all)
		}
		for _, s := range x.says {
			if !strings.Contains(all, s) {
				t.Errorf("%s: the findings do not contain %q:\n%s", x.name, s, all)
			}
		}
	}
}
