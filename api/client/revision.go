package client

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// RevisionPrefix precedes the name under which a service accepts the fields with the option revision, as in
// r2.mqadmin.v1.GroupService. Older brokers do not serve that name.
const RevisionPrefix = "r2."

// needsRevision reports whether a request, or a message in it, sets a field with the option revision.
func needsRevision(m protoreflect.Message) bool {
	for field, value := range m.Range {
		isNested := field.Message() != nil && field.Cardinality() != protoreflect.Repeated
		if proto.HasExtension(field.Options(), pb.E_Revision) || isNested && needsRevision(value.Message()) {
			return true
		}
	}
	return false
}
