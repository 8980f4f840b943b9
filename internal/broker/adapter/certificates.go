package adapter

import (
	"context"
	"crypto/x509"
	"errors"
	"os"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// Certificates implements admin.Certificates.
type Certificates struct {
	// Files returns the configured ones, keys and revocation lists included. ReloadFiles reads them
	// again.
	Files       func() []string
	ReloadFiles func() error
}

// List implements admin.Certificates. Keys and revocation lists hold none.
func (a Certificates) List(context.Context) ([]*pb.Certificate, []*pb.FileFailure, error) {
	var out []*pb.Certificate
	var failures []*pb.FileFailure
	files := a.Files()
	slices.Sort(files)
	for _, file := range slices.Compact(files) {
		list, err := certificatesOf(file)
		if err != nil {
			failures = append(failures, &pb.FileFailure{File: file, Message: err.Error()})
		}
		out = append(out, list...)
	}
	return out, failures, nil
}

func certificatesOf(file string) ([]*pb.Certificate, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		if cause := errors.Unwrap(err); cause != nil {
			err = cause // the rest repeats the path
		}
		return nil, err
	}
	blocks, err := textfile.Blocks(data)
	if err != nil {
		return nil, err
	}
	var out []*pb.Certificate
	for _, block := range blocks {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return out, err
		}
		out = append(out, &pb.Certificate{
			File: file, NotBefore: timestamppb.New(c.NotBefore), NotAfter: timestamppb.New(c.NotAfter),
			Cn: c.Subject.CommonName, Issuer: c.Issuer.String(), San: otherNames(c),
		})
	}
	return out, nil
}

func otherNames(c *x509.Certificate) []string {
	out := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, ip := range c.IPAddresses {
		out = append(out, ip.String())
	}
	for _, u := range c.URIs {
		out = append(out, u.String())
	}
	return out
}

// Reload implements admin.Certificates.
func (a Certificates) Reload(ctx context.Context, dryRun bool) (int, []*pb.FileFailure, error) {
	files := len(slices.Compact(slices.Sorted(slices.Values(a.Files()))))
	if dryRun {
		_, failures, err := a.List(ctx)
		return files, failures, err
	}
	err := a.ReloadFiles()
	if err == nil {
		return files, nil, nil
	}
	var out []*pb.FileFailure
	for line := range strings.Lines(err.Error()) {
		name, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		out = append(out, &pb.FileFailure{File: name, Message: text})
	}
	return files, out, nil
}
