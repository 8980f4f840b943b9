package accesscmd

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// NewTLS returns the command "tls".
func NewTLS(f *command.Factory) *cobra.Command {
	return command.NewGroup("tls", "List, check and reload TLS certificates",
		"These commands apply to the certificates of all listeners of a node, including the cluster port and\n"+
			"the admin listener. The broker reloads certificate files automatically when they change.",
		"  mqadmin tls show",
		newTLSShow(f), newTLSCheck(f), newTLSReload(f))
}

func fetchCertificates(ctx context.Context, f *command.Factory) (*pb.ShowCertificatesResponse, error) {
	return command.Ask(ctx, f, pb.NewTLSServiceClient, pb.TLSServiceClient.ShowCertificates, &pb.ShowCertificatesRequest{})
}

// explainFileFailures returns an error with the files that could not be read.
func explainFileFailures(list []*pb.FileFailure) error {
	if len(list) == 0 {
		return nil
	}
	var texts []string
	for _, x := range list {
		texts = append(texts, x.GetFile()+": "+x.GetMessage())
	}
	return command.Partial("%s", strings.Join(texts, "; "))
}

func newTLSShow(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List the certificates in use",
		Long: "Lists the certificates and revocation lists that the node has loaded. If their files cannot be loaded\n" +
			"as they are now, the command also reports the reason and exits with code 3.",
		Example: "  mqadmin tls show",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showCertificates(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "Not_Before", "Issuer", "SAN")
	command.MarkHTTP(cmd)
	return cmd
}

func showCertificates(ctx context.Context, f *command.Factory) error {
	resp, err := fetchCertificates(ctx, f)
	if err != nil {
		return err
	}
	t := f.Table("File", "Not_Before", "Not_After", "CN", "Issuer", "SAN", "Type")
	for _, c := range resp.GetCertificates() {
		names := strings.Join(c.GetSan(), ",")
		if err := t.Row(c.GetFile(), c.GetNotBefore().AsTime(), c.GetNotAfter().AsTime(), c.GetCn(), c.GetIssuer(), names, "certificate"); err != nil {
			return err
		}
	}
	for _, l := range resp.GetRevocationLists() {
		if err := t.Row(l.GetFile(), convertTime(l.GetThisUpdate()), convertTime(l.GetNextUpdate()), "", l.GetIssuer(), "", "crl"); err != nil {
			return err
		}
	}
	if len(resp.GetFailures()) == 0 {
		return f.CloseTable(t, "no certificate is configured")
	}
	if err := t.Close(); err != nil {
		return err
	}
	return explainFileFailures(resp.GetFailures())
}

// convertTime returns the cell for a time that may be unset.
func convertTime(t *timestamppb.Timestamp) any {
	if t == nil {
		return nil
	}
	return t.AsTime()
}

// defaultValidity is vmq-admin's: two days.
const defaultValidity = 172800

func newTLSCheck(f *command.Factory) *cobra.Command {
	validity := defaultValidity
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check for certificates that expire soon",
		Long: "Prints \"All fine\" if every certificate is valid now and will stay valid for the period given with\n" +
			"--validity. If any certificate fails this check, the command lists it and exits with code 8. For\n" +
			"each listed certificate, the output shows two times in seconds: how long until the certificate\n" +
			"expires, and how long until it becomes valid. A revocation list fails the check once it has expired,\n" +
			"or if it applies to nobody, because its listeners ask for no client certificate.\n\n" +
			"The command checks the certificates in use. If they pass, but their files cannot be loaded as they\n" +
			"are now, it exits with code 3, because the broker could not start again.",
		Example: "  mqadmin tls check\n  mqadmin tls check -v 604800",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if validity < 0 {
				return command.Usage("--validity must be a number of seconds")
			}
			d := time.Duration(validity) * time.Second
			return checkCertificates(cmd.Context(), f, d)
		},
	}
	cmd.Flags().VarP(command.InSeconds(&validity), "validity", "v", "period for which the certificates must stay valid")
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd, "validity")
	return cmd
}

func checkCertificates(ctx context.Context, f *command.Factory, validity time.Duration) error {
	resp, err := fetchCertificates(ctx, f)
	if err != nil {
		return err
	}
	now := resp.GetNow().AsTime()
	var bad []*pb.Certificate
	for _, c := range resp.GetCertificates() {
		if c.GetNotAfter().AsTime().Before(now.Add(validity)) || c.GetNotBefore().AsTime().After(now) {
			bad = append(bad, c)
		}
	}
	var problems []string
	if bad != nil {
		problems = append(problems, "certificates expire soon, have expired, or are not valid yet")
	}
	for _, l := range resp.GetRevocationLists() { // validity does not apply, because many lists are issued for a single day
		if l.GetUnused() {
			problems = append(problems, "a revocation list in "+l.GetFile()+" applies to nobody: set cafile and require_certificate = on for its listener")
		}
		if l.GetNextUpdate() != nil && l.GetNextUpdate().AsTime().Before(now) {
			bad = append(bad, &pb.Certificate{File: l.GetFile(), NotBefore: l.GetThisUpdate(), NotAfter: l.GetNextUpdate()})
			problems = append(problems, "a revocation list in "+l.GetFile()+" has expired: get a current one from "+l.GetIssuer())
		}
	}
	if err := explainFileFailures(resp.GetFailures()); err != nil && problems == nil {
		return err
	}
	if problems == nil {
		return f.Done("All fine")
	}
	t := f.Table("File", "Not_Before", "Not_After", "SecExp", "SecToVal")
	for _, c := range bad {
		before, after := c.GetNotBefore().AsTime(), c.GetNotAfter().AsTime()
		if err := t.Row(c.GetFile(), before, after, seconds(after.Sub(now)), max(seconds(before.Sub(now)), 0)); err != nil {
			return err
		}
	}
	if err := t.Close(); err != nil {
		return err
	}
	if err := explainFileFailures(resp.GetFailures()); err != nil {
		problems = append(problems, "the files cannot be loaded: "+err.Error())
	}
	return command.CheckFailed(strings.Join(problems, "; "))
}

func seconds(d time.Duration) int64 { return int64(d / time.Second) }

func newTLSReload(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "clear-pem-cache",
		Aliases: []string{"reload"},
		Short:   "Reload the certificate files",
		Long: "Reloads the certificates, keys and revocation lists of all listeners. New connections use the\n" +
			"reloaded files. If a file is invalid, the broker keeps using the previous contents of that file. The\n" +
			"command reports each invalid file and exits with code 3. Connections with revoked certificates end.",
		Example: "  mqadmin tls clear-pem-cache\n  mqadmin tls reload",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return reloadCertificates(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func reloadCertificates(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewTLSServiceClient, pb.TLSServiceClient.ReloadCertificates, &pb.ReloadCertificatesRequest{})
	if err != nil {
		return err
	}
	if err := explainFileFailures(resp.GetFailures()); err != nil {
		f.SetChanged(resp.GetEffect().GetChanged())
		return err
	}
	return f.PrintEffect("Done", resp.GetEffect(), nil)
}
