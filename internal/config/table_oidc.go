package config

import (
	"net/netip"
	"net/url"
)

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
