package convert

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// SanitizeName turns s into a valid picket name, which consists of lower-case letters, digits and hyphens. It
// returns "" if s has no letter or digit.
func SanitizeName(s string) string {
	var b strings.Builder
	for _, r := range strings.ToLower(s) {
		switch {
		case r >= 'a' && r <= 'z' || r >= '0' && r <= '9':
			b.WriteRune(r)
		case b.Len() > 0 && !strings.HasSuffix(b.String(), "-"):
			b.WriteByte('-')
		}
	}
	out := strings.Trim(b.String(), "-")
	if out != "" && out[0] <= '9' {
		out = "n" + out
	}
	if len(out) > ids.MaxName-4 { // leave space for the suffix that ReserveUniqueName adds
		out = strings.Trim(out[:ids.MaxName-4], "-")
	}
	return out
}

// NodeNames returns a distinct picket node name for each host. It uses the first label of the host name if
// possible, then the whole host name, and otherwise nodeN.
func NodeNames(hosts []string) []string {
	var out []string
	used := map[string]bool{}
	for i, h := range hosts {
		label, _, _ := strings.Cut(h, ".")
		n := SanitizeName(label)
		if n == "" || used[n] {
			n = SanitizeName(h)
		}
		for k := i + 1; n == "" || used[n]; k++ {
			n = fmt.Sprintf("node%d", k)
		}
		used[n] = true
		out = append(out, n)
	}
	return out
}

// ReserveUniqueName returns name, with a numeric suffix if name is already in used. It adds the result to used.
func ReserveUniqueName(name string, used map[string]bool) string {
	out := name
	for n := 2; used[out]; n++ {
		out = fmt.Sprintf("%s-%d", name, n)
	}
	used[out] = true
	return out
}

// ClusterName returns the name that the administrator requested, or else the first usable candidate from the
// configuration, or else "picket".
func ClusterName(requested string, candidates ...string) string {
	if requested != "" {
		return requested
	}
	for _, s := range candidates {
		if n := SanitizeName(s); n != "" {
			return n
		}
	}
	return "picket"
}
