package admin

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
)

// TLSService shows and reloads the certificates of this node.
type TLSService struct {
	pb.UnsafeTLSServiceServer // a new method must not compile until written

	// Secrets returns the secrets of all ports with TLS. ReloadFiles reloads them.
	Secrets     func() []*listener.Secrets
	ReloadFiles func() error
}

// ShowCertificates returns the certificates in use, and the reasons why their files could not be reloaded now.
func (v TLSService) ShowCertificates(context.Context, *pb.ShowCertificatesRequest) (*pb.ShowCertificatesResponse, error) {
	return &pb.ShowCertificatesResponse{
		Certificates: v.ListInUse(), RevocationLists: v.listRevocations(), Failures: v.findFailures(), Now: timestamp(time.Now()),
	}, nil
}

// ReloadCertificates makes every port read its files again.
func (v TLSService) ReloadCertificates(_ context.Context, req *pb.ReloadCertificatesRequest) (*pb.ReloadCertificatesResponse, error) {
	files := len(v.listFiles())
	var failures []*pb.FileFailure
	if req.GetDryRun() {
		failures = v.findFailures()
	} else {
		failures = splitFailures(v.ReloadFiles())
	}
	return &pb.ReloadCertificatesResponse{Failures: failures, Effect: newEffect(req, counts{"files_reloaded": files - len(failures)})}, nil
}

// ListInUse returns the loaded certificates, ordered by file. A file appears twice if only some of its ports could reload it.
func (v TLSService) ListInUse() (out []*pb.Certificate) {
	var files []listener.CertificateFile
	for _, s := range v.Secrets() {
		files = append(files, s.InUse()...)
	}
	compare := func(x, y listener.CertificateFile) int {
		return cmp.Or(strings.Compare(x.Path, y.Path), bytes.Compare(x.Content, y.Content))
	}
	slices.SortFunc(files, compare)
	for _, f := range slices.CompactFunc(files, func(x, y listener.CertificateFile) bool { return compare(x, y) == 0 }) {
		list, _ := parseCertificates(f.Path, f.Content) // the port has accepted this content
		out = append(out, list...)
	}
	return out
}

// listRevocations returns the revocation lists in use. A list that several ports use appears once.
func (v TLSService) listRevocations() (out []*pb.RevocationList) {
	var lists []listener.RevocationList
	for _, s := range v.Secrets() {
		lists = append(lists, s.RevocationLists()...)
	}
	isUsed := map[string]bool{} // listeners without client certificates may only have inherited the file
	for _, l := range lists {
		isUsed[l.Path] = isUsed[l.Path] || !l.IsUnused
	}
	lists = slices.DeleteFunc(lists, func(l listener.RevocationList) bool { return l.IsUnused && isUsed[l.Path] })
	compare := func(x, y listener.RevocationList) int {
		return cmp.Or(strings.Compare(x.Path, y.Path), strings.Compare(x.Issuer, y.Issuer), x.ThisUpdate.Compare(y.ThisUpdate), x.NextUpdate.Compare(y.NextUpdate))
	}
	slices.SortFunc(lists, compare)
	for _, l := range slices.CompactFunc(lists, func(x, y listener.RevocationList) bool { return compare(x, y) == 0 }) {
		out = append(out, &pb.RevocationList{
			File: l.Path, Issuer: l.Issuer, Unused: l.IsUnused, ThisUpdate: timestamp(l.ThisUpdate), NextUpdate: timestamp(l.NextUpdate),
		})
	}
	return out
}

// findFailures returns what prevents a reload: each file that is unusable in itself, and each other port whose files do not fit together.
func (v TLSService) findFailures() (out []*pb.FileFailure) {
	broken := map[string]bool{}
	for _, file := range v.listFiles() {
		if err := checkFile(file); err != nil {
			broken[file] = true
			out = append(out, &pb.FileFailure{File: file, Message: err.Error()})
		}
	}
	for _, s := range v.Secrets() {
		if !slices.ContainsFunc(s.Files(), func(file string) bool { return broken[file] }) {
			out = append(out, splitFailures(s.TryReload())...)
		}
	}
	return out
}

func (v TLSService) listFiles() (files []string) {
	for _, s := range v.Secrets() {
		files = append(files, s.Files()...)
	}
	slices.Sort(files)
	return slices.Compact(files)
}

func checkFile(file string) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err) // the rest repeats the path
	}
	_, err = parseCertificates(file, data)
	return err
}

// parseCertificates returns none for a key or a revocation list.
func parseCertificates(file string, data []byte) ([]*pb.Certificate, error) {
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

// splitFailures converts the errors of ports, which begin with the name of a setting.
func splitFailures(err error) (out []*pb.FileFailure) {
	if err == nil {
		return nil
	}
	for line := range strings.Lines(err.Error()) {
		name, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		out = append(out, &pb.FileFailure{File: name, Message: text})
	}
	return out
}
