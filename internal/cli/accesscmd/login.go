package accesscmd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/signin"
)

// NewLogins returns the commands "login" and "logout".
func NewLogins(f *command.Factory) []*cobra.Command {
	var providerCA, secretFile string
	login := &cobra.Command{
		Use:   "login",
		Short: "Sign in with your account at the identity provider",
		Long: "Asks the broker for its identity provider, and prints a page and a code. Open the page in a browser\n" +
			"on any device, and confirm the code. The command therefore works over ssh.\n\n" +
			"Later commands for the same addresses use the login, unless they have a certificate or an API key.\n" +
			"They renew it for as long as the provider allows. The login is stored beside the contexts, in a file\n" +
			"that only you can read.",
		Example: "  mqadmin login --address mqtt-1:8889,mqtt-2:8889 --cacert ca.crt",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return logIn(cmd.Context(), f, providerCA, secretFile) },
	}
	login.Flags().StringVar(&providerCA, "provider-cacert", "", "PEM file with the CA of the identity provider, if the system does not trust it")
	login.Flags().StringVar(&secretFile, "client-secret-file", "", "file with the secret of the client, if the identity provider requires one")
	logout := &cobra.Command{
		Use:     "logout",
		Short:   "End the login for a broker",
		Long:    "Deletes the login that \"login\" has stored for the addresses, and asks the identity provider to end it.",
		Example: "  mqadmin logout --address mqtt-1:8889",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return logOut(cmd.Context(), f) },
	}
	command.MarkOffline(login, logout)
	return []*cobra.Command{login, logout}
}

func logIn(ctx context.Context, f *command.Factory, providerCA, secretFile string) error {
	config, addresses, err := f.ResolveAddress()
	if err != nil {
		return err
	}
	store, err := f.OpenLogins()
	if err != nil {
		return err
	}
	provider, err := findProvider(ctx, f, config)
	if err == nil && providerCA != "" {
		provider.CAFile, err = filepath.Abs(providerCA) // later commands run elsewhere
	}
	if err == nil && secretFile != "" {
		var secret []byte
		secret, err = os.ReadFile(secretFile)
		provider.ClientSecret = strings.TrimSpace(string(textfile.Decode(secret)))
	}
	if err != nil {
		return err
	}
	login, err := signin.SignIn(ctx, provider, func(page, code string) { f.Note("To sign in, open %s and confirm the code %s", page, code) })
	if err != nil {
		return err
	}
	if err := store.Save(login, addresses); err != nil {
		return err
	}
	config.Tokens = login
	who, err := fetchIdentity(ctx, f, config)
	if err != nil {
		_, _ = store.Delete(addresses) // the refusal matters more, and such a login opens nothing
		return err
	}
	return f.Summary(fmt.Sprintf("You are %s with the role %s", who.GetCaller(), who.GetCallerRole()),
		command.Figure{Name: "caller", Value: who.GetCaller()}, command.Figure{Name: "role", Value: who.GetCallerRole()})
}

// noToken makes a call without credentials.
type noToken struct{}

// Token implements client.TokenSource.
func (noToken) Token(context.Context) (string, error) { return "", nil }

// findProvider reads the provider from the broker's refusal of an unknown caller.
func findProvider(ctx context.Context, f *command.Factory, config client.Config) (signin.Provider, error) {
	config.Tokens = noToken{}
	_, err := fetchIdentity(ctx, f, config)
	if err != nil && status.Code(err) != codes.Unauthenticated {
		return signin.Provider{}, err
	}
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetMetadata()["issuer"] != "" {
			m := info.GetMetadata()
			return signin.Provider{Issuer: m["issuer"], ClientID: m["client_id"], Scopes: strings.Fields(m["scope"]), RoleClaim: m["role_claim"]}, nil
		}
	}
	return signin.Provider{}, &command.Failure{
		Code: command.ExitNotAllowed, Reason: "NOT_AUTHENTICATED", Message: "the broker has no identity provider",
		Hint: "set oidc.issuer on its nodes, or use a client certificate or an API key",
	}
}

func fetchIdentity(ctx context.Context, f *command.Factory, config client.Config) (*pb.ShowIdentityResponse, error) {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := command.DialBroker(ctx, config)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return pb.NewIdentityServiceClient(conn).ShowIdentity(ctx, &pb.ShowIdentityRequest{})
}

func logOut(ctx context.Context, f *command.Factory) error {
	_, addresses, err := f.ResolveAddress()
	if err != nil {
		return err
	}
	store, err := f.OpenLogins()
	if err != nil {
		return err
	}
	deleted, err := store.Delete(addresses)
	if err != nil {
		return err
	}
	if len(deleted) == 0 {
		return f.Done("You were not logged in")
	}
	for _, login := range deleted {
		if err := login.Revoke(ctx); err != nil {
			f.Note("warning: the login is deleted here, but a copy of it stays valid until the identity provider ends it: %v", err)
		}
	}
	return f.Done("You are logged out")
}
