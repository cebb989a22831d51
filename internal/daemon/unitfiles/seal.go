package unitfiles

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/packaging"
)

// withDigestHeader returns text with a first line that contains its digest, from which any version of picket can tell
// whether the file has been edited. The format of that line must never change.
func withDigestHeader(text string) string {
	return "# Written by picket, which renews or removes this file unless it is edited: " + digest(text) + "\n" + text
}

func digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// legacyDigests lists the digest of every version of picket.service that init and join wrote without a seal,
// oldest first.
var legacyDigests = []string{
	"0bd6d598ca19444b34b0b7e1c3bf7f7b666afa315f34bc47033d0c80863e46ff",
	"25250ba2d1dfda2d6d98d581ccdfdced4b2c3165e4cfe25165483258106133c4",
	"59090716274a3de124b811660d94538320803ad05e5e7b8d786e8ca1378b5574",
	"6fb3fefc4e8efbb21e56f127fe3e2d48d14d63332533397b6690729fd1f95e68",
	"2ceb51850604fc0458752bb57262b4f256ba8e542c9c3d80aa4f0c31a20415a4",
	"fb700fa0f9b0352f87cca5d59100f5345ceb4ccf93fbc98b5340614b99f169c5",
	"ce4a7e3e6f612bf74cbebb72a5540629b08f83fe62226f8eac0f5c52c2a5c593",
	"212a22c49440ab7ad48f9d322c1d11a5c9de4fd371b474046046b6137c0136c1",
	"1d7affbae6f2fe0d8a1c7c61648140c5dc02ad7e639dbfb1bf03526b184d99bc",
}

// isUnedited reports whether text is a file exactly as some version of picket wrote it.
func isUnedited(text string) bool {
	if _, rest, _ := strings.Cut(text, "\n"); withDigestHeader(rest) == text {
		return true
	}
	program := execStartPath(text)
	if program == "" {
		return false
	}
	// Substitute the path in both directions. Otherwise a unit in which only one of the paths was edited would
	// pass.
	original := strings.ReplaceAll(text, "="+program+" ", "="+packaging.Program+" ")
	return strings.ReplaceAll(original, packaging.Program, program) == text && slices.Contains(legacyDigests, digest(original))
}

var execStartPattern = lazyregexp.New(`(?m)^ExecStart=[-+!]*(/\S+) daemon\b`)

// execStartPath returns the path of the binary that a picket.service starts, or "" if it finds none.
func execStartPath(unit string) string {
	if m := execStartPattern.FindStringSubmatch(unit); m != nil {
		return m[1]
	}
	return ""
}
