package config

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"
)

// closestWord returns the word in known that is most similar to got, or "" if none is close enough to suggest.
func closestWord(got string, known []string) string {
	best, score := "", 3
	if len(got) <= 4 {
		score = 2
	}
	for _, k := range known {
		if d := editDistance(strings.ToLower(got), k, score); d < score {
			best, score = k, d
		}
	}
	return best
}

// editDistance returns the optimal string alignment distance between a and b: the Levenshtein distance in which
// swapping two adjacent bytes counts as one edit. It returns limit immediately if the lengths differ by at
// least limit.
func editDistance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	rows := [3][]int{make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)}
	for j := range rows[1] {
		rows[1][j] = j
	}
	for i := 1; i <= len(a); i++ {
		prev2, prev, cur := rows[(i-1)%3], rows[i%3], rows[(i+1)%3]
		cur[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			cur[j] = min(prev[j]+1, cur[j-1]+1, prev[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				cur[j] = min(cur[j], prev2[j-2]+1)
			}
		}
	}
	return rows[(len(a)+1)%3][len(b)]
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

// joinWithOr formats words as "a, b or c".
func joinWithOr(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " or " + words[len(words)-1]
}
