package cipherlist

import (
	"crypto/tls"
	"slices"
	"strings"
)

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
