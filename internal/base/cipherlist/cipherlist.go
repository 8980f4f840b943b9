// Package cipherlist reads lists of TLS cipher suites in OpenSSL's syntax, with OpenSSL's or IANA's names.
package cipherlist

import (
	"crypto/tls"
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

// suite is a cipher suite that can be enabled. Its names and keywords are in upper case.
type suite struct {
	id       uint16
	names    []string // OpenSSL's first
	keywords []string
	isWeak   bool // it lacks forward secrecy, or a defence against timing attacks
}

func (s suite) hasName(term string) bool { return slices.Contains(s.names, term) }

// hasKeywords reports whether all keywords of a term such as ECDHE+AESGCM apply.
func (s suite) hasKeywords(term string) bool {
	return containsAll(s.keywords, strings.Split(term, "+"))
}

func (s suite) isEnabledBy(term string) bool {
	return s.hasName(term) || !s.isWeak && s.hasKeywords(term)
}

// listSuites returns the suites of crypto/tls, except for those with the broken ciphers RC4 and 3DES.
func listSuites() (all []suite) {
	for _, c := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		switch {
		case strings.Contains(c.Name, "RC4"), strings.Contains(c.Name, "3DES"):
		case slices.Contains(c.SupportedVersions, tls.VersionTLS13): // always enabled, but lists often name them
			all = append(all, suite{id: c.ID, names: []string{c.Name}})
		default:
			all = append(all, suite{id: c.ID, names: listNames(c.Name), keywords: listKeywords(c.Name), isWeak: c.Insecure})
		}
	}
	return all
}

// listNames returns, for example, AES128-SHA, RSA-AES128-CBC-SHA and TLS_RSA_WITH_AES_128_CBC_SHA.
func listNames(iana string) []string {
	long := strings.NewReplacer("TLS_", "", "_WITH_", "-", "AES_", "AES", "POLY1305_SHA256", "POLY1305", "_", "-").Replace(iana)
	return []string{strings.TrimPrefix(strings.Replace(long, "-CBC", "", 1), "RSA-"), long, iana}
}

// listKeywords returns the keywords with which OpenSSL selects a suite.
func listKeywords(iana string) []string {
	has := func(part string) bool { return strings.Contains(iana, part) }
	isSHA1 := strings.HasSuffix(iana, "_SHA")
	var out []string
	for words, apply := range map[string]bool{
		"ALL DEFAULT HIGH":               true,
		"ECDHE EECDH ECDH KECDHE KEECDH": has("ECDHE"),
		"RSA KRSA":                       has("TLS_RSA"),
		"ARSA":                           has("RSA"),
		"ECDSA AECDSA":                   has("ECDSA"),
		"AES AES128":                     has("AES_128"),
		"AES AES256":                     has("AES_256"),
		"AESGCM":                         has("GCM"),
		"CHACHA20":                       has("CHACHA20"),
		"CBC":                            has("CBC"),
		"SHA SHA1":                       isSHA1,
		"SHA256":                         has("CBC_SHA256"),
		"SSLV3":                          isSHA1 && !has("ECDHE"),
		"TLSV1 TLSV1.0":                  isSHA1 && has("ECDHE"),
		"TLSV1.2":                        !isSHA1,
	} {
		if apply {
			out = append(out, strings.Fields(words)...)
		}
	}
	return out
}

// nameParts are the words in the names of suites, and keywords are those of OpenSSL. Both include what crypto/tls lacks.
const (
	nameParts = `TLS WITH RSA DSS ECDSA DH DHE EDH ADH ECDH ECDHE AECDH ANON PSK SRP KRB5 EXP EXPORT NULL
		AES AES128 AES256 ARIA ARIA128 ARIA256 CAMELLIA CAMELLIA128 CAMELLIA256 CHACHA20 POLY1305 DES DES40 3DES EDE IDEA RC2 RC4 SEED
		8 40 128 256 CBC CBC3 CCM CCM8 GCM MD5 SHA SHA256 SHA384`
	keywords = `ALL DEFAULT COMPLEMENTOFALL COMPLEMENTOFDEFAULT HIGH MEDIUM LOW EXP EXPORT EXPORT40 EXPORT56 NULL ANULL ENULL
		RSA KRSA ARSA DSS ADSS ECDSA AECDSA DH KDH ADH DHE KDHE EDH KEDH ECDH KECDH AECDH ECDHE KECDHE EECDH KEECDH
		PSK KPSK APSK KDHEPSK KECDHEPSK KRSAPSK SRP KSRP ASRP KRB5 KGOST AGOST
		AES AES128 AES256 AESGCM AESCCM AESCCM8 ARIA ARIA128 ARIA256 ARIAGCM CAMELLIA CAMELLIA128 CAMELLIA256 CHACHA20
		DES 3DES IDEA RC2 RC4 SEED CBC MD5 SHA SHA1 SHA256 SHA384 SSLV2 SSLV3 TLSV1 TLSV1.0 TLSV1.1 TLSV1.2 @STRENGTH`
)

// isKnown tells an unsupported entry from a typing error, which could leave a suite enabled that was to be excluded.
func isKnown(term string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(term, prefix) }
	if slices.ContainsFunc([]string{"DHE-", "TLS_DHE_", "@SECLEVEL="}, hasPrefix) { // unsupported, whatever follows
		return true
	}
	if parts := strings.Split(strings.ReplaceAll(term, "_", "-"), "-"); len(parts) > 1 {
		return containsAll(strings.Fields(nameParts), parts)
	}
	return containsAll(strings.Fields(keywords), strings.Split(term, "+"))
}

func containsAll(set, words []string) bool {
	return !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(set, word) })
}
