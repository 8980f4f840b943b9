package config

import (
	"net/url"
	"regexp"
	"strings"
	"time"
)

func jwtSettings() []Setting {
	list := "names separated by commas"
	rows := []Setting{
		{Key: "key_file", Type: TypeFile, Doc: "File with public keys of those who issue tokens: any number of PEM blocks (public keys, certificates), a JWK or a set of them. RSA, ECDSA and Ed25519 keys check the algorithms that fit them, RS… and PS…, ES…, EdDSA."},
		{Key: "secret_file", Type: TypeFile, Doc: "File with the secrets of tokens that are signed with HS256, HS384 or HS512, one in each line."},
		{Key: "secret_encoding", Type: TypeEnum, Words: []string{"text", "base64", "hex"}, Default: "text", Doc: "How the secrets are written."},
		{Key: "reload_interval", Type: TypeDuration, Unit: Seconds, Default: "10", Doc: "How often these files are read again; 0 is never."},
		{Key: "jwks_url", Form: "a URL that begins with https:// or http://", check: checkKeyURL, Doc: "Where the issuer publishes its keys as a JWK set. While it cannot be read, the keys that were read last stay in force. Whoever can change an answer without TLS can sign tokens."},
		{Key: "jwks_cafile", Type: TypeFile, Doc: "Certificates (PEM) of the authorities that sign the certificate of that server; without it those of the system."},
		{Key: "jwks_refresh_interval", Type: TypeDuration, Unit: Seconds, Min: 1000, Max: maxPause, Default: "5m", Doc: "How often the published keys are read."},
		{Key: "jwks_retry_interval", Type: TypeDuration, Unit: Seconds, Min: 1000, Max: maxPause, Default: "5s", Doc: "The shortest time between two requests for them: after one that failed, and when tokens come with an unknown key id."},
		{Key: "jwks_timeout", Type: TypeDuration, Unit: Seconds, Min: 100, Max: maxPause, Default: "5s", Doc: "How long such a request may take."},
		{Key: "issuer", Form: list, Doc: "Issuers (claim iss) whose tokens are accepted; without it all whose signature is right."},
		{Key: "audience", Form: list, Doc: "Audiences (claim aud) of which a token must name one; without it any."},
		{Key: "audience_claim", Default: "aud", Doc: "Claim that is compared with vmq_jwt.audience. Some issuers put the audience of access tokens into client_id or azp."},
		{Key: "token_type", Form: list, Doc: "Types (header typ) of which a token must have one, such as at+jwt. Without it, only types that end in +jwt are refused, except at+jwt: they mark tokens for other purposes."},
		{Key: "leeway", Type: TypeDuration, Unit: Seconds, Min: 0, Max: maxPause, Default: "30s", Doc: "By how much the clocks of issuer and broker may differ when exp, nbf and iat are checked."},
		{Key: "require_expiry", Type: TypeFlag, Default: off, Doc: "Refuse tokens that never expire, those without the claim exp."},
		{Key: "disconnect_expired", Type: TypeFlag, Default: on, Doc: "End a connection when its token expires."},
		{Key: "username_claim", Default: "sub", Doc: "Claim that becomes the client's user name, which vmq_acl and %u then mean. A claim in another one is written with a dot: realm_access.user. With \"\" the client keeps the name that it gives, which nobody has checked."},
		{Key: "client_id_claim", Doc: "Claim that becomes the client id, whatever the client sends; without it the client chooses."},
		{Key: "publish_claim", Form: list, Default: "publish_acl", Doc: "Claims with the patterns of topics to which the client may publish: a list, or text with blanks between. %u, %c and %m as whole levels stand for user name, client id and mountpoint. Entries may be objects as in VerneMQ's databases, with pattern, max_qos, max_payload_size, allowed_retain and modifiers."},
		{Key: "subscribe_claim", Form: list, Default: "subscribe_acl", Doc: "Claims with the patterns of topics that the client may read."},
		{Key: "publish", Form: topicPatterns, check: checkPatterns, Doc: "Patterns of topics to which every client with a token may publish. %{claim} as a whole level stands for a claim: tenants/%{tenant}/#."},
		{Key: "subscribe", Form: topicPatterns, check: checkPatterns, Doc: "Patterns of topics that every client with a token may read."},
		{Key: "max_patterns", Type: TypeInt, Min: 1, Max: 100_000, Default: "200", Doc: "How many patterns of topics one client may have; a token with more is refused, which jwt_refused counts. Each message is compared with them."},
	}
	for i := range rows {
		rows[i].Key, rows[i].Needs, rows[i].Runtime = "vmq_jwt."+rows[i].Key, "plugins.vmq_jwt", true
	}
	return append([]Setting{{Key: "plugins.vmq_jwt", Type: TypeFlag, Default: off, Doc: "Authenticate clients by JSON Web Tokens, which they send as passwords."}}, rows...)
}

// maxPause bounds durations after which something is done again, in milliseconds.
const maxPause = int64(365 * 24 * time.Hour / time.Millisecond)

func checkKeyURL(v any) bool {
	text := v.(string)
	u, err := url.Parse(text)
	return text == "" || err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != ""
}

// checkFixedPatterns is checkPatterns for settings without placeholders, which would match no topic.
func checkFixedPatterns(v any) bool { return !strings.Contains(v.(string), "%{") && checkPatterns(v) }

// claimPlaceholder matches %{claim}. The name of a claim may be a URL, with slashes.
var claimPlaceholder = regexp.MustCompile(`%\{[^{}]+\}`)

// checkPatterns requires that wildcards and placeholders are whole levels, and that # is the last
// one. A slash at the end is the rest of a/# without quotes.
func checkPatterns(v any) bool {
	if v.(string) == "" {
		return true
	}
	for pattern := range strings.SplitSeq(v.(string), ",") {
		pattern = strings.TrimSpace(pattern)
		if i := strings.IndexByte(pattern, '#'); i >= 0 && i != len(pattern)-1 || pattern == "" || strings.HasSuffix(pattern, "/") {
			return false
		}
		for level := range strings.SplitSeq(claimPlaceholder.ReplaceAllLiteralString(pattern, "%{claim}"), "/") {
			placeholder := strings.HasPrefix(level, "%{") && strings.HasSuffix(level, "}") && len(level) > len("%{}")
			if len(level) > 1 && !placeholder && (strings.ContainsAny(level, "+#") || strings.Contains(level, "%{")) {
				return false
			}
		}
	}
	return true
}
