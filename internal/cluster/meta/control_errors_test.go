package meta

import (
	"errors"
	"fmt"
	"testing"

	"google.golang.org/grpc/status"
)

func TestControlErrorsAreRecognizedByTheirCode(t *testing.T) {
	for _, e := range controlErrors {
		sent := status.Convert(encodeError(fmt.Errorf("context: %w", e.err))).Proto()
		sent.Message = controlErrors[0].err.Error() // as if a later release had reworded it
		if got := decodeError(status.ErrorProto(sent)); !errors.Is(got, e.err) {
			t.Errorf("%s arrives as %v", e.code, got)
		}
	}
	if err := decodeError(nil); err != nil {
		t.Errorf("success arrives as %v", err)
	}
}
