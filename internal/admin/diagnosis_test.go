package admin

import (
	"context"
	"errors"
	"io"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// One CPU profile is taken at a time, and who gives up ends it.
func TestCPUProfiles(t *testing.T) {
	take := func(ctx context.Context, d time.Duration) error {
		return writeProfile(ctx, pb.ProfileKind_PROFILE_KIND_CPU, d, io.Discard)
	}
	if err := pprof.StartCPUProfile(io.Discard); err != nil {
		t.Fatal(err)
	}
	if err := take(t.Context(), time.Millisecond); err == nil || !strings.Contains(err.Error(), "another CPU profile") {
		t.Error(err)
	}
	pprof.StopCPUProfile()
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if err := take(gone, time.Hour); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if err := take(t.Context(), time.Millisecond); err != nil {
		t.Error(err)
	}
}
