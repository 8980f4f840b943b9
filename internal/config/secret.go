package config

import (
	"strconv"
	"strings"
)

// This file keeps secrets out of errors. After a typing mistake any part of a line may be one, so an error about a file
// shows no value.

// describeKey names the first word of a line with a syntax error. A word that is not a setting may be a secret that was
// wrapped onto its own line, or joined with its key.
func describeKey(key string) string {
	s, ok := lookup(canonicalKey(key))
	switch {
	case !ok:
		return "the first word of the line"
	case strings.HasPrefix(s.words[len(s.words)-1], "$"):
		return strconv.Quote(key[:strings.LastIndexByte(key, '.')+1] + "…")
	}
	return strconv.Quote(key)
}

// describeFound completes the error about a wrong value. It quotes only a value from a command, which has no line to look at.
func (e *entry) describeFound() string {
	switch {
	case e.value == "":
		return ", found nothing"
	case e.at.Kind == FromFile || e.at.Kind == FromEnvironment || e.set.Secret || strings.ContainsAny(e.value, "@?=/"):
		return ""
	}
	return `, found "` + shorten(e.value) + `"`
}

// describeChoice names a valid setting, with its value if that is a word of the table.
func (e *entry) describeChoice() string {
	if e.set.Type == TypeFlag || e.set.Type == TypeEnum {
		return e.key + ` = "` + e.value + `"`
	}
	return "this value of " + e.key
}

// describeReference returns a $(key) in the value of e for an error. In a password these characters may be there by chance.
func (e *entry) describeReference(ref string) string {
	if e.set.Secret || strings.ContainsAny(e.value, "@?") {
		ref = "…"
	}
	return "$(" + ref + ")"
}

// isWholeKey reports whether key is a setting that does not end in a free name.
func isWholeKey(key string) bool { return describeKey(key) == strconv.Quote(key) }
