// Package kit contains helpers that the share, s3 and disk stores have in common.
package kit

import (
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
)

// DirName returns the name of the directory or object prefix that holds a cluster's votes.
func DirName(cluster string) string { return "picket-" + cluster }

// OfferName returns the name of an offer within DirName.
func OfferName(e vote.Epoch) string { return "offer-" + e.String() }

// ClaimName returns the name of a claim within DirName.
func ClaimName(e vote.Epoch) string { return "claim-" + e.String() }

// FormatClaim formats a claim as a single word that is valid as a file name, such as "node1.41".
func FormatClaim(c vote.Claim) string { return fmt.Sprintf("%s.%d", c.By, c.Entry) }

// ParseClaim parses the output of FormatClaim, and reports whether s has exactly that format.
func ParseClaim(s string) (vote.Claim, bool) {
	node, number, _ := strings.Cut(s, ".")
	entry, err := strconv.ParseUint(number, 10, 64)
	c := vote.Claim{By: ids.Node(node), Entry: entry}
	if err != nil || ids.CheckName("node", node) != nil || FormatClaim(c) != s {
		return vote.Claim{}, false
	}
	return c, true
}

// TrimPasted removes common artifacts of copying and pasting: a byte order mark, surrounding whitespace and one
// pair of quotes.
func TrimPasted(s string) string {
	s = strings.TrimSpace(strings.TrimPrefix(s, "\ufeff"))
	if len(s) > 1 && (s[0] == '"' || s[0] == '\'') && s[len(s)-1] == s[0] {
		return s[1 : len(s)-1]
	}
	return s
}

// IsPrintable reports whether s is valid UTF-8 without control characters, so that it can appear in a one-line
// message.
func IsPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// ParseOptions parses the query part of an address, which may contain only the known options. Its errors never
// include a value, because that may be a secret.
func ParseOptions(query string, known ...string) (url.Values, error) {
	options, err := url.ParseQuery(query)
	if err != nil {
		return nil, fmt.Errorf("the options after '?' cannot be parsed: write ?%s=VALUE, and separate several options with &", known[0])
	}
	for _, key := range slices.Sorted(maps.Keys(options)) {
		switch value := options.Get(key); {
		case !slices.Contains(known, key):
			return nil, fmt.Errorf("unknown option %.20q: the options are %s", key, strings.Join(known, ", "))
		case len(options[key]) > 1, value == "", !IsPrintable(value):
			return nil, fmt.Errorf("the option %s requires exactly one value: write %[1]s=VALUE once", key)
		case (key == "credentials" || key == "ca") && !path.IsAbs(value):
			return nil, fmt.Errorf("the option %s refers to a file on each node: use an absolute path", key)
		}
	}
	return options, nil
}

// FormatOptions formats options as the query part of an address, including the "?". It returns "" if there are
// none.
func FormatOptions(options url.Values) string {
	if len(options) == 0 {
		return ""
	}
	return "?" + strings.ReplaceAll(options.Encode(), "%2F", "/")
}
