package console

import (
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// findFaultyLists returns a row for each revocation list that may let a revoked certificate through.
func findFaultyLists(resp *pb.ShowCertificatesResponse) (rows []certificate) {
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
		p := &problem{
			kind: kind, severity: faulty, Text: fault + ": " + name(l.GetFile()), Help: help,
			Manual: remedy.Revocation, Link: Path + "nodes#certificates", Label: "Show the certificates",
		}
		rows = append(rows, certificate{Certificate: &pb.Certificate{File: l.GetFile()}, Bad: fault, listFault: p})
	}
	return rows
}
