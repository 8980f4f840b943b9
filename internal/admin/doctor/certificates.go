package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// findFaultyLists returns a row for each revocation list that may let a revoked certificate through.
func findFaultyLists(resp *pb.ShowCertificatesResponse) (rows []Certificate) {
	for _, l := range resp.GetRevocationLists() {
		var kind finding.Kind
		var fault, help string
		switch {
		case l.GetUnused():
			kind, fault = finding.RevocationListUnused, "A revocation list applies to nobody"
			help = "Its listener asks for no client certificate. Set cafile and require_certificate = on for that listener, or remove its crlfile."
		case l.GetNextUpdate() != nil && l.GetNextUpdate().AsTime().Before(resp.GetNow().AsTime()):
			kind, fault = finding.RevocationListExpired, "A revocation list has expired"
			help = "The list stays in use, but lacks later revocations. Replace the file; the broker reloads it automatically."
		default:
			continue
		}
		p := &Problem{
			kind: kind, severity: faulty, Text: fault + ": " + display.Name(l.GetFile()), Help: help,
			Manual: remedy.Revocation, Steps: steps(remedy.ShowCertificates.With()),
		}
		rows = append(rows, Certificate{Certificate: &pb.Certificate{File: l.GetFile()}, Bad: fault, listFault: p})
	}
	return rows
}

// Certificate is one of a node's certificates.
type Certificate struct {
	*pb.Certificate
	// listFault is set if the row stands for a revocation list with a problem.
	listFault *Problem
	// Bad is the error of a certificate that cannot be used.
	Bad string
}

// Ends is when it expires.
func (c Certificate) Ends() time.Time { return c.GetNotAfter().AsTime() }

// DaysLeft is how many whole days it is valid for, less than 0 if it has expired.
func (c Certificate) DaysLeft() int64 {
	left := time.Until(c.Ends())
	if left < 0 {
		return -1
	}
	return int64(left / (24 * time.Hour))
}

// soon is how many days before its end a certificate is a problem.
const soon = 30

// IsEnding reports whether it should be renewed.
func (c Certificate) IsEnding() bool { return c.DaysLeft() < soon }

// certificateAge is how long a survey may report certificates that have been replaced, because asking for them reads files.
const certificateAge = time.Minute

// ListCertificates returns the certificates of the node that ctx addresses, and its files that cannot be read.
func (s *Survey) ListCertificates(ctx context.Context, conn grpc.ClientConnInterface, node string) ([]Certificate, error) {
	return s.certificates.get(node, certificateAge, func() (list []Certificate, _ error) {
		resp, err := pb.NewTLSServiceClient(conn).ShowCertificates(ctx, &pb.ShowCertificatesRequest{})
		for _, c := range resp.GetCertificates() {
			list = append(list, Certificate{Certificate: c})
		}
		for _, f := range resp.GetFailures() {
			list = append(list, Certificate{Certificate: &pb.Certificate{File: f.GetFile()}, Bad: f.GetMessage()})
		}
		return append(list, findFaultyLists(resp)...), err
	})
}

// certificateProblems returns the problems of certificates. Nodes with the same file are named
// together.
func certificateProblems(nodes []fanout.Answer[state]) []Problem {
	var out []Problem
	on := map[string][]string{}
	for _, n := range nodes {
		for _, c := range n.Value.certificates {
			p, isProblem := c.findProblem()
			if isProblem && on[p.Text] == nil {
				out = append(out, p)
			}
			if isProblem && !slices.Contains(on[p.Text], n.Node) {
				on[p.Text] = append(on[p.Text], n.Node)
			}
		}
	}
	for i, p := range out {
		out[i].Text += ", on " + strings.Join(on[p.Text], " and ")
	}
	return out
}

// findProblem returns the problem of a certificate that ends soon, has ended, or cannot be read.
func (c Certificate) findProblem() (Problem, bool) {
	p := Problem{
		kind: finding.CertificateExpiring, Manual: remedy.Certificates,
		severity: upcoming, Help: "Replace the file; the broker reloads it automatically.", Steps: steps(remedy.ShowCertificates.With()),
	}
	switch {
	case c.listFault != nil:
		return *c.listFault, true
	case c.Bad != "":
		p.kind = finding.CertificateUnreadable
		p.severity, p.Text = faulty, fmt.Sprintf("%s cannot be read: %s", display.Name(c.GetFile()), display.Name(c.Bad))
	case c.DaysLeft() < 0:
		p.kind = finding.CertificateExpired
		p.severity, p.Text = faulty, fmt.Sprintf("A certificate has expired: %s in %s", display.Name(c.GetCn()), display.Name(c.GetFile()))
	case c.IsEnding():
		p.Text = fmt.Sprintf("A certificate expires in %s: %s in %s", display.CountOf(c.DaysLeft(), "day"), display.Name(c.GetCn()), display.Name(c.GetFile()))
	default:
		return p, false
	}
	return p, true
}
