package redact

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"
)

func TestKnownSecrets(t *testing.T) {
	basic := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	for _, c := range []struct{ secret, text, want string }{
		{"calvin", "is calvin, not calvinist or my_calvin", "is *, not calvinist or my_calvin"},
		{"calvin", `a\ncalvin b%20calvin`, `a\n* b%20*`},
		{"hunter22", "xhunter22x", "x*x"},
		{`a"b/ü<c`, `a\"b\/ü<c a\"b/\u00fc<c a\\\"b/ü<c a%22b%2F%C3%BC%3Cc a&quot;b/ü&lt;c`, "* * * * *"},
		{"it's mine", `'it'\''s mine' it+s it%27s+mine it%27s%20mine`, "'*' it+s * *"},
		{"hunter22", "68756E7465723232 " + basic("hunter22") + " " + basic("ab:hunter22"), "* *= YWI6*="},
		{"0123456789abcdefghijklmnopqrstuv", "cut: 0123456789abc... and ...jklmnopqrstuv", "cut: *... and ...*"},
		{"", "nothing", "nothing"},
	} {
		var s Set
		s.Add("here", c.secret)
		if got := Replace(c.text, s.Find(c.text), "*"); got != c.want {
			t.Errorf("%q in %q: %q, want %q", c.secret, c.text, got, c.want)
		}
	}
}

func TestFindByPattern(t *testing.T) {
	for text, want := range map[string]string{
		"ipmitool -I lanplus -Pa -k 'b c' -y 0d -p 623":               "ipmitool -I lanplus -P* -k '*' -y * -p 623",
		`msg="ran -P \"a b\" then"`:                                   `msg="ran -P \"*\" then"`,
		`{"db_password": "a b", "user": "x"}`:                         `{"db_password": "*", "user": "x"}`,
		"mysql --password a --user b":                                 "mysql --password * --user b",
		`Environment="A=b" "IPMI_PASSWORD=c d"`:                       `Environment="A=b" "IPMI_PASSWORD=*"`,
		"Authorization: Bearer abc":                                   "Authorization: Bearer *",
		"amqp://app:a@b@host/q":                                       "amqp://app:*@host/q",
		"to https://discord.com/api/webhooks/1/a: no":                 "to https://discord.com/*: no",
		"use picket:[fd00::1]:6943/shop/abcdefghijklmnopqrstuv234567": "use picket:[fd00::1]:6943/shop/*",
		"picket:witness.example.org/shop":                             "",
		"password: /slash":                                            "password: *",
		"picket1.example.org https://example.org/help/alerts.md":      "",
		"token: picket@pve!fence":                                     "",
		"password: {file: /etc/picket/a}":                             "",
		"password_file: /etc/picket/a":                                "",
		"redis-cli -p 1 -a b ping":                                    "redis-cli -p 1 -a * ping",
		`[redis-cli, -a, "b c", ping]`:                                `[redis-cli, -a, "*", ping]`,
		"mysqladmin -uroot -pb ping":                                  "mysqladmin -uroot -p* ping",
		"curl -fu a:b http://h/":                                      "curl -fu a:* http://h/",
		"AUTH a b\r\nPING\r\n":                                        "AUTH a *\r\nPING\r\n",
		`send: "auth b\r\n"`:                                          `send: "auth *\r\n"`,
		`redis-cli -a "$(cat /a)" ping`:                               "",
		"mysql --port 1 -p | ps -p1":                                  "",
		"auth has failed\n":                                           "",
		"bypass: true":                                                "",
		"password file /etc/picket/a has mode 0644: chmod 600 there":  "",
	} {
		if want == "" {
			want = text
		}
		found, _ := FindByPattern(text)
		if got := Replace(text, found, "*"); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
	_, files := FindByPattern("pass=a,credentials=/a,ro ssh://h/s?keyfile=/b&x=1 --password-file /c configfile=/d")
	if want := strings.Fields("/a /b /c"); !slices.Equal(files, want) {
		t.Errorf("files: %q, want %q", files, want)
	}
}
