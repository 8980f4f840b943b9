package client

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// These prefixes precede the names under which a service accepts the fields with the option revision, as in
// r2.mqadmin.v1.GroupService. Older brokers do not serve those names.
const (
	// RevisionPrefix is for revision 2, which came with release 0.5.
	RevisionPrefix = "r2."
	// Revision3Prefix is for revision 3, which came with release 0.6.
	Revision3Prefix = "r3."
	// Revision4Prefix is for revision 4, which came with release 0.7.
	Revision4Prefix = "r4."
	// Revision5Prefix is for revision 5, which came with release 0.8.
	Revision5Prefix = "r5."
)

// findRevision returns the highest revision of the fields that a request, or a message in it, sets. It is 0 if none has the option.
func findRevision(m protoreflect.Message) (highest uint32) {
	for field, value := range m.Range {
		revision, _ := proto.GetExtension(field.Options(), pb.E_Revision).(uint32)
		highest = max(highest, revision)
		if field.Message() != nil && field.Cardinality() != protoreflect.Repeated {
			highest = max(highest, findRevision(value.Message()))
		}
	}
	return highest
}
