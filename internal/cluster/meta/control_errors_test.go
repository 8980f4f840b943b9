package meta

import (
	"errors"
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestControlErrorsAreRecognizedByTheirCode(t *testing.T) {
	for _, e := range controlErrors {
		sent := status.Convert(encodeError(fmt.Errorf("context: %w", e.err))).Proto()
		sent.Message = controlErrors[0].message // as if a later release had reworded it
		if got := decodeError(status.ErrorProto(sent)); !errors.Is(got, e.err) {
			t.Errorf("%s arrives as %v", e.code, got)
		}
	}
	if err := decodeError(nil); err != nil {
		t.Errorf("success arrives as %v", err)
	}
}

func TestControlErrorsAreExchangedWithThePreviousRelease(t *testing.T) {
	const released = "another member has this name"
	if got := status.Convert(encodeError(ErrNameTaken)).Message(); got != released {
		t.Errorf("the previous release gets %q", got)
	}
	if got := decodeError(status.Error(codes.Aborted, released)); !errors.Is(got, ErrNameTaken) {
		t.Errorf("its error arrives as %v", got)
	}
}
