package client

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// A broker also serves each service under these prefixes, as in r5.mqadmin.v1.GroupService. A caller uses such a name to keep its request
// from the brokers that precede the prefix.
const (
	// DryRunPrefix came with the field dry_run.
	DryRunPrefix = "dryrun."
	// RevisionPrefix is for revision 2, which came with release 0.5.
	RevisionPrefix = "r2."
	// Revision3Prefix is for revision 3, which came with release 0.6.
	Revision3Prefix = "r3."
	// Revision4Prefix is for revision 4, which came with release 0.7.
	Revision4Prefix = "r4."
	// Revision5Prefix is for revision 5, which came with release 0.8.
	Revision5Prefix = "r5."
	// Revision6Prefix is for revision 6, which came with release 0.9. It is the last, because such a broker refuses unknown fields.
	Revision6Prefix = "r6."
)

// oldestRevision is that of the oldest broker which this package may change. No field is marked for it.
const oldestRevision = 5

// chooseMethod returns another name of the method if an older broker could ignore a part of the request.
func chooseMethod(method string, req any) string {
	m, ok := req.(proto.Message)
	if !ok {
		return method
	}
	revision := findRevision(m.ProtoReflect())
	if isChange(m.ProtoReflect().Descriptor()) {
		revision = max(revision, oldestRevision)
	}
	if revision == 0 {
		return method
	}
	return fmt.Sprintf("/r%d.%s", revision, method[1:])
}

// isChange reports whether a request changes something. Each such request has a field for its dry run.
func isChange(request protoreflect.MessageDescriptor) bool {
	hasDryRun := request.Fields().ByName("dry_run") != nil || request.Fields().ByName("validate_only") != nil
	return hasDryRun && request.ParentFile().Package() == pb.File_mqadmin_v1_options_proto.Package()
}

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
