// Package cipherlist reads lists of TLS cipher suites in OpenSSL's syntax, with OpenSSL's or IANA's names.
package cipherlist

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// Selection is the result of a list.
type Selection struct {
	// IDs is the value for tls.Config.CipherSuites. It is nil for an empty list.
	IDs []uint16
	// Warnings name the entries that have no effect, and the weak suites among IDs.
	Warnings []string
}

// Select evaluates a list from left to right. An entry is the name of a suite, or keywords such as ECDHE+AESGCM.
// The prefix "-" removes suites, and "!" also keeps later entries from adding them. Entries that only change the
// order have no effect, because crypto/tls has its own order. Only its name enables a weak suite, never a keyword.
func Select(list []string) (Selection, error) {
	text := strings.ReplaceAll(strings.Join(list, ":"), "@", ":@") // as in DEFAULT@SECLEVEL=2
	entries := strings.FieldsFunc(text, func(r rune) bool { return r == ':' || unicode.IsSpace(r) })
	if len(entries) == 0 {
		return Selection{}, nil
	}
	all := listSuites()
	enabled, banned := map[uint16]bool{}, map[uint16]bool{}
	var skipped []string
	for _, entry := range entries {
		term := strings.ToUpper(strings.TrimLeft(entry, "!-+"))
		if !isKnown(term) {
			return Selection{}, fmt.Errorf("unknown cipher suite %q; use names such as ECDHE-RSA-AES128-GCM-SHA256", entry)
		}
		switch operator := entry[0]; {
		case operator == '+', term == "@STRENGTH":
		case operator == '!', operator == '-':
			for _, s := range all {
				if s.hasName(term) || s.hasKeywords(term) {
					enabled[s.id] = false
					banned[s.id] = banned[s.id] || operator == '!'
				}
			}
		default:
			found := slices.DeleteFunc(slices.Clone(all), func(s suite) bool { return !s.isEnabledBy(term) })
			for _, s := range found {
				enabled[s.id] = !banned[s.id]
			}
			if len(found) == 0 {
				skipped = append(skipped, entry)
			}
		}
	}
	return newSelection(slices.DeleteFunc(all, func(s suite) bool { return !enabled[s.id] }), skipped)
}

func newSelection(suites []suite, skipped []string) (Selection, error) {
	if len(suites) == 0 {
		return Selection{}, errors.New("none of the listed cipher suites is supported; include one with ECDHE and either GCM or CHACHA20")
	}
	var out Selection
	var weak []string
	for _, s := range suites {
		out.IDs = append(out.IDs, s.id)
		if s.isWeak {
			weak = append(weak, s.names[0])
		}
	}
	if len(skipped) > 0 {
		out.Warnings = append(out.Warnings, "these entries are not supported, and are skipped: "+strings.Join(skipped, ", "))
	}
	if len(weak) > 0 {
		out.Warnings = append(out.Warnings, "these weak cipher suites are enabled; remove them unless a device needs them: "+strings.Join(weak, ", "))
	}
	return out, nil
}
