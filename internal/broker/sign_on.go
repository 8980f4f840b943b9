package broker

import (
	"context"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/console/consoleurl"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// signOnCheckTimeout lets doctor report a provider that hangs within the default timeout of mqadmin.
const signOnCheckTimeout = 3 * time.Second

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
		Roles: map[pb.Role][]string{
			pb.Role_ROLE_ADMIN: list("oidc.admins"), pb.Role_ROLE_OPERATOR: list("oidc.operators"), pb.Role_ROLE_VIEWER: list("oidc.viewers"),
		},
	})
	return err
}

// checkSignOn returns the problems of single sign-on on this node, for doctor.
func (b *Broker) checkSignOn(ctx context.Context) (problems []*pb.Problem) {
	if b.signOn == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, signOnCheckTimeout)
	defer cancel()
	redirectURL := b.findConsoleURL()
	if redirectURL != "" {
		redirectURL += consoleurl.CallbackPath
	}
	for _, f := range b.signOn.Diagnose(ctx, redirectURL) {
		problems = append(problems, &pb.Problem{Kind: string(finding.SignOn), Check: "sign-on", Manual: remedy.SignOn, Text: f.Text, Help: f.Help})
	}
	return problems
}
