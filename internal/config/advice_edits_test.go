package config

import (
	"slices"
	"strings"
)

// The functions in this file edit block-style YAML as a user would in an editor. They return a new slice and do
// not modify their input.

func splitLines(text string) []string {
	return slices.Collect(strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' }))
}

func parseLine(line string) (lineParts, bool) {
	m := linePartsPattern.FindStringSubmatch(line)
	if m == nil {
		return lineParts{}, false
	}
	return lineParts{m[1], m[2], m[3], m[4]}, true
}

func indentOf(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }

// keyColumn returns the indentation of a line, including any list dash.
func keyColumn(line string) int { return len(line) - len(strings.TrimLeft(line, " -")) }

// blockEnd returns the index of the first line after line i that is not indented beyond column.
func blockEnd(lines []string, i, column int) int {
	for i++; i < len(lines) && indentOf(lines[i]) > column; i++ {
	}
	return i
}

// mappingStart returns the index of the first line of the mapping that contains the key on line i.
func mappingStart(lines []string, i int) int {
	column := keyColumn(lines[i])
	for i > 0 && indentOf(lines[i]) >= column && keyColumn(lines[i-1]) >= column {
		i--
	}
	return i
}

func splice(lines []string, from, to int, with ...string) []string {
	return slices.Concat(lines[:from], with, lines[to:])
}

func withKey(lines []string, i int, key string) []string {
	p, _ := parseLine(lines[i])
	p.key = key
	return splice(lines, i, i+1, p.String())
}

// withPair replaces the key on line i and its value with pair.
func withPair(lines []string, i int, pair string) []string {
	column := keyColumn(lines[i])
	return splice(lines, i, blockEnd(lines, i, column), lines[i][:column]+strings.TrimSpace(pair))
}

// withoutKey removes the key on line i and its value. In a list entry, the next key inherits the dash.
func withoutKey(lines []string, i int) []string {
	column := keyColumn(lines[i])
	out := splice(lines, i, blockEnd(lines, i, column))
	if i < len(out) && indentOf(out[i]) == column {
		out[i] = lines[i][:column] + out[i][column:]
	}
	return out
}

// withSibling appends line to the mapping that contains the key on line i.
func withSibling(lines []string, i int, line string) []string {
	column := keyColumn(lines[i])
	end := blockEnd(lines, i, column-1)
	return splice(lines, end, end, strings.Repeat(" ", column)+line)
}

// withChild inserts line at the start of the value of the key on line i.
func withChild(lines []string, i int, line string) []string {
	return splice(lines, i+1, i+1, strings.Repeat(" ", keyColumn(lines[i])+2)+line)
}

// withEntry replaces the list entry that contains line i.
func withEntry(lines []string, i int, entry string) []string {
	for column := indentOf(lines[i]) + 1; i >= 0; i-- {
		if indent := indentOf(lines[i]); indent < column && indent < keyColumn(lines[i]) {
			return splice(lines, i, blockEnd(lines, i, indent), lines[i][:indent]+entry)
		}
		column = min(column, indentOf(lines[i]))
	}
	return lines
}

// withWord replaces the word that starts at the given column of line i.
func withWord(lines []string, i, column int, word string) []string {
	before, rest := lines[i][:min(column-1, len(lines[i]))], lines[i][min(column-1, len(lines[i])):]
	end := strings.IndexAny(rest+",", ",]}")
	if strings.HasPrefix(rest, "[]") {
		end = len("[]")
	}
	if colon := strings.Index(rest+" ", ": "); colon >= 0 && colon < end {
		end = colon
	}
	return splice(lines, i, i+1, before+word+rest[end:])
}
