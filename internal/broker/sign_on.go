package broker

import (
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// openSignOn leaves b.signOn nil unless an identity provider is configured.
func (b *Broker) openSignOn() (err error) {
	c := b.cfg
	if c.String("oidc.issuer") == "" {
		return nil
	}
	list := func(key string) []string { return textfile.SplitList(c.String(key)) }
	b.signOn, err = sso.New(sso.Config{
		Issuer: c.String("oidc.issuer"), CAFile: c.String("oidc.cafile"), Logger: b.log.With("part", "oidc"),
		ClientID: c.String("oidc.client_id"), ClientSecret: c.Secret("oidc.client_secret"), CLIClientID: c.String("oidc.cli_client_id"),
		Audiences: list("oidc.audience"), Scopes: list("oidc.scopes"), NameClaim: c.String("oidc.name_claim"), RoleClaim: c.String("oidc.role_claim"),
		TrustsAccessTokens: c.Flag("oidc.trust_access_tokens"), Notes: b.keys, Dial: b.sys.DialProvider,
		Secret: func() [32]byte { return b.port.Secret().Derive("sign-on") },
		Roles: map[pb.Role][]string{
			pb.Role_ROLE_ADMIN: list("oidc.admins"), pb.Role_ROLE_OPERATOR: list("oidc.operators"), pb.Role_ROLE_VIEWER: list("oidc.viewers"),
		},
	})
	return err
}
