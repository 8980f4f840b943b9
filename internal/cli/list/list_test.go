package list

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// A field without the option column could not be seen.
func TestEveryFieldIsAColumn(t *testing.T) {
	for row, columns := range map[proto.Message][]Column{
		&pb.SessionRow{}:  Columns[*pb.SessionRow](),
		&pb.RetainedRow{}: Columns[*pb.RetainedRow](),
		&pb.QueueRow{}:    Columns[*pb.QueueRow](),
		&pb.RouteRow{}:    Columns[*pb.RouteRow](),
	} {
		n, fields := 0, row.ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			if !strings.HasSuffix(string(fields.Get(i).Name()), "_str") { // it comes with its number
				n++
			}
		}
		if len(columns) != n {
			t.Errorf("%s has %d fields and %d columns", row.ProtoReflect().Descriptor().Name(), n, len(columns))
		}
	}
}
