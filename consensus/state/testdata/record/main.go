// Record completes a log for TestReleasedLogs. It copies its input to its output, applies each entry, and replaces the
// second field of the line with the digest of the resulting state. Run it in the source tree of a release, as
// consensus/state/DESIGN.md describes. It must therefore use only names that every release has.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

func main() {
	var s state.State
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, state.MaxEntry)
	for lines.Scan() {
		line, err := record(&s, lines.Text())
		if err != nil {
			log.Fatalf("%.60s: %v", lines.Text(), err)
		}
		fmt.Println(line)
	}
	if err := lines.Err(); err != nil {
		log.Fatal(err)
	}
}

// record applies one line to s, and returns the completed line.
func record(s *state.State, line string) (string, error) {
	if strings.HasPrefix(line, "#") {
		return line, nil
	}
	if format, ok := strings.CutPrefix(line, "format "); ok {
		return line, json.Unmarshal([]byte(`{"format":`+format+`}`), s) // The first release has no State.Format.
	}
	var index uint64
	var kind byte
	var digest, rest string
	if _, err := fmt.Sscan(line, &index, &digest, &kind, &rest); err != nil {
		return "", err
	}
	e, err := state.Decode(append([]byte{'P', state.Version, kind}, strings.SplitN(line, " ", 4)[3]...))
	if err != nil {
		return "", err
	}
	encoded, err := state.Encode(e)
	if err != nil {
		return "", err
	}
	*s, _ = state.Apply(*s, index, e)
	return fmt.Sprintf("%d %.12s %d %s", index, s.Digest(), kind, encoded[3:]), nil
}
