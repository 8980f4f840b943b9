package config

import (
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

func jwtSettings() []Setting {
	list := "names, separated by commas"
	rows := []Setting{
		{
			Key: "key_file", Type: TypeFile,
			Doc: "A file with the public keys of the token issuers: PEM blocks (public keys or certificates), a JWK, or a JWK set. " +
				"RSA keys verify tokens that use the RS and PS algorithms. " +
				"ECDSA keys verify tokens that use the ES algorithms, and Ed25519 keys verify tokens that use EdDSA.",
		},
		{Key: "secret_file", Type: TypeFile, Doc: "A file with the shared secrets for tokens signed with HS256, HS384 or HS512, one secret per line."},
		{
			Key: "secret_encoding", Type: TypeEnum, Words: []string{"text", "base64", "hex"}, Default: "text",
			Doc: "The encoding of the secrets in vmq_jwt.secret_file.",
		},
		{
			Key: "reload_interval", Type: TypeDuration, Unit: Seconds, Default: "10",
			Doc: "How often vmq_jwt.key_file and vmq_jwt.secret_file are reloaded; 0 disables periodic reloading.",
		},
		{
			Key: "jwks_url", Form: "a URL that begins with https:// or http://", check: checkKeyURL,
			Doc: "The URL at which the issuer publishes its keys as a JWK set. " +
				"While the URL is unreachable, the broker keeps using the keys that it fetched earlier. " +
				"Use an https URL, because anyone who can modify an unencrypted response can forge tokens.",
		},
		{
			Key: "jwks_cafile", Type: TypeFile,
			Doc: "The CA certificates (PEM) that verify the server of vmq_jwt.jwks_url. By default, the operating system's CA certificates are used.",
		},
		{
			Key: "jwks_refresh_interval", Type: TypeDuration, Unit: Seconds, Min: 1000, Max: maxPause, Default: "5m",
			Doc: "How often the keys are fetched from vmq_jwt.jwks_url.",
		},
		{
			Key: "jwks_retry_interval", Type: TypeDuration, Unit: Seconds, Min: 1000, Max: maxPause, Default: "5s",
			Doc: "The minimum time between two requests to vmq_jwt.jwks_url. This minimum applies to retries after a failed request. " +
				"It also applies when a token that no known key has signed makes the broker fetch the keys again.",
		},
		{
			Key: "jwks_timeout", Type: TypeDuration, Unit: Seconds, Min: 100, Max: maxPause, Default: "5s",
			Doc: "The time limit for a request to vmq_jwt.jwks_url. It also limits how long a client waits for new keys if no known key has signed its token. " +
				"After that time the client is refused with code 3 (MQTT 3) or 0x88 (MQTT 5), and can try again.",
		},
		{Key: "issuer", Form: list, Doc: "The accepted issuers (claim iss). By default, any token with a valid signature is accepted."},
		{
			Key: "audience", Form: list,
			Doc: "The accepted audiences (claim aud). A token must contain at least one of the accepted audiences. " +
				"Without the setting, a token must not have an audience.",
		},
		{
			Key: "audience_claim", Default: "aud",
			Doc: "The claim that is compared with vmq_jwt.audience. " +
				"Some issuers put the audience of an access token into a different claim, such as client_id or azp.",
		},
		{
			Key: "token_type", Form: list,
			Doc: "The accepted token types (header typ), such as at+jwt. " +
				"By default, the broker accepts the type at+jwt and every type that does not end in +jwt. " +
				"The remaining +jwt types are refused because such tokens are not access tokens.",
		},
		{
			Key: "leeway", Type: TypeDuration, Unit: Seconds, Min: 0, Max: maxPause, Default: "30s",
			Doc: "The allowed difference between the clocks of the token issuer and the broker. " +
				"The broker applies this tolerance when it checks the claims exp, nbf and iat.",
		},
		{Key: "require_expiry", Type: TypeFlag, Default: off, Doc: "Refuse tokens that have no expiry time (claim exp)."},
		{Key: "disconnect_expired", Type: TypeFlag, Default: on, Doc: "Disconnect a client when its token expires."},
		{Key: "username_claim", Default: "sub", Doc: "The claim that is used as the client's user name, for example in the ACL file " +
			"and for the placeholder %u. Use a dot for a nested claim, as in realm_access.user. " +
			"If the value is empty, the broker uses the user name that the client sends, and does not verify that name."},
		{
			Key: "client_id_claim",
			Doc: "The claim that is used as the client id, regardless of the id that the client sends. By default, the client chooses its id.",
		},
		{
			Key: "publish_claim", Form: list, Default: "publish_acl",
			Doc: "The claims that contain the topic patterns to which the client may publish. " +
				"Each claim can be a list or a space-separated string. " +
				"The placeholders %u, %c and %m are replaced by the user name, client id and mountpoint. " +
				"A list entry can also be an object in the format of VerneMQ's database ACLs. " +
				"Such an object can have the keys pattern, max_qos, max_payload_size, allowed_retain and modifiers.",
		},
		{Key: "subscribe_claim", Form: list, Default: "subscribe_acl", Doc: "The claims that contain the topic patterns to which the client may subscribe."},
		{
			Key: "publish", Form: topicPatterns, check: checkPatterns,
			Doc: "Topic patterns to which every client with a valid token may publish. " +
				"A placeholder of the form %{claim} is replaced by the value of that claim, as in tenants/%{tenant}/#.",
		},
		{Key: "subscribe", Form: topicPatterns, check: checkPatterns, Doc: "Topic patterns to which every client with a valid token may subscribe."},
		{
			Key: "max_patterns", Type: TypeInt, Min: 1, Max: 100_000, Default: "200",
			Doc: "The maximum number of topic patterns per client. A token with more patterns is refused and counted in jwt_refused. " +
				"The number of patterns is limited because the broker checks every message against them.",
		},
	}
	for i := range rows {
		rows[i].Key, rows[i].Needs, rows[i].Runtime = "vmq_jwt."+rows[i].Key, "plugins.vmq_jwt", true
	}
	return append([]Setting{{Key: "plugins.vmq_jwt", Type: TypeFlag, Default: off, Doc: "Authenticate clients with JSON Web Tokens, which they send as " +
		"the password."}}, rows...)
}

// maxPause bounds durations after which something is done again, in milliseconds.
const maxPause = int64(365 * 24 * time.Hour / time.Millisecond)

func checkKeyURL(v any) bool {
	text := v.(string)
	u, err := url.Parse(text)
	return text == "" || err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != ""
}

// checkFixedPatterns is checkPatterns for settings without placeholders, which would match no topic.
func checkFixedPatterns(v any) bool {
	return !strings.Contains(v.(string), "%{") && checkPatterns(v) && !slices.ContainsFunc(textfile.SplitList(v.(string)), isMistakenFilter)
}

// isMistakenFilter reports whether a filter is the value of a flag, the end of a list in brackets, or a subscription. It would
// match none of the topics that are meant.
func isMistakenFilter(filter string) bool {
	isFlag := slices.Contains([]string{on, off, "true", "false"}, strings.ToLower(filter))
	isBracketed := strings.HasPrefix(filter, "[") || strings.HasSuffix(filter, "]") && !strings.Contains(filter, "[")
	return isFlag || isBracketed || strings.HasPrefix(filter, "$share/") || strings.HasPrefix(filter, "$queue/")
}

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

func oidcSettings() []Setting {
	const list = "names, separated by commas"
	return []Setting{
		{
			Key: "oidc.issuer", Form: "a URL that begins with https://, or with http:// for a provider on this machine", check: checkIssuer,
			Doc: "The OpenID Connect provider at which operators sign in, exactly as its tokens name it. Without the setting, there is no single sign-on.",
		},
		{Key: "oidc.client_id", Default: "mqadmin", Doc: "The client that is registered at the provider for the console. Tokens for this audience are accepted."},
		{Key: "oidc.client_secret", Secret: true, Doc: "The secret of that client. Leave it empty for a public client."},
		{
			Key: "oidc.cli_client_id", Inherits: "oidc.client_id",
			Doc: "The client that `mqadmin login` uses. It must allow the device flow. Tokens for this audience are accepted.",
		},
		{Key: "oidc.audience", Form: list, Doc: "Further audiences (claim aud) whose tokens the APIs accept, such as that of a CI system."},
		{
			Key: "oidc.scopes", Form: list, Default: "openid, profile",
			Doc: "The scopes that a sign-in asks for. Some providers send the groups only with `groups`, and renew tokens only with `offline_access`.",
		},
		{Key: "oidc.name_claim", Default: "preferred_username", Doc: "The claim that names an account in the audit log. " +
			"A token without it is named by the claim sub."},
		{Key: "oidc.role_claim", Default: "groups", Doc: "The claim whose values grant roles. It may be a path, such as `realm_access.roles`."},
		{
			Key: "oidc.trust_access_tokens", Type: TypeFlag, Default: off,
			Doc: "Let `mqadmin login` get its role from UserInfo even if the ID token does not name the access token (claim at_hash). A person could " +
				"then use an access token for another application, so turn it on only if oidc.role_claim has the same values for all applications.",
		},
		{Key: "oidc.admins", Form: list, Doc: "The values of oidc.role_claim that grant the role admin."},
		{Key: "oidc.operators", Form: list, Doc: "The values of oidc.role_claim that grant the role operator."},
		{Key: "oidc.viewers", Form: list, Doc: "The values of oidc.role_claim that grant the role viewer. An account without any role is refused."},
		{
			Key: "oidc.cafile", Type: TypeFile, MustExist: true,
			Doc: "The CA certificates (PEM) that verify the provider. By default, the operating system's CA certificates are used.",
		},
	}
}

// checkIssuer requires TLS between machines, because anyone who can change the provider's answers can forge tokens.
func checkIssuer(v any) bool {
	u, err := url.Parse(v.(string))
	if err != nil || u.Host == "" {
		return v == ""
	}
	address, _ := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Scheme == "http" && (u.Hostname() == "localhost" || address.IsLoopback())
}
