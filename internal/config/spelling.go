package config

import (
	"fmt"
	"strings"

	"github.com/hbollon/go-edlib"
	"go.yaml.in/yaml/v4"
)

// closestWord returns the word in known that is most similar to got, or "" if none is close enough to suggest.
func closestWord(got string, known []string) string {
	best, score := "", 3
	if len(got) <= 4 {
		score = 2
	}
	for _, k := range known {
		if len(got) >= len(k)+score { // This spares a long word the quadratic comparison.
			continue
		}
		if d := edlib.OSADamerauLevenshteinDistance(strings.ToLower(got), k); d < score {
			best, score = k, d
		}
	}
	return best
}

const didYouMean = "did you mean '%s'?"

// failMisspelled records an error for a word that is not in known. The advice proposes the closest known word,
// or is fix if no word is close enough.
func (d *document) failMisspelled(n *yaml.Node, word string, known []string, fix, format string, args ...any) {
	if intended := closestWord(word, known); intended != "" {
		fix = fmt.Sprintf(didYouMean, intended)
	}
	d.fail(n, fix, format, args...)
}
