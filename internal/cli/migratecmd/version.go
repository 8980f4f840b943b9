package migratecmd

import (
	"context"
	"errors"
	"fmt"
	"math"
)

// Before 1.8, VerneMQ numbers the messages from 1 on each connection, but resends a pending PUBREL with its former identifier. The
// session's process can crash at the PUBCOMP for such a PUBREL, or when it is due to be sent again. That loses the whole queue.

const (
	// minRetryInterval, in seconds, outlasts the move of a queue.
	minRetryInterval = 3600
	// prepareOldVersion also closes the window, so that no message overwrites a PUBREL before the first run has stored it.
	prepareOldVersion = "vmq-admin set retry_interval=86400 max_inflight_messages=1 --all"
)

// version describes how the old broker resumes a session.
type version struct {
	renumbers bool
	// hazard is the reason why no queue can be read safely, or nil.
	hazard error
}

// readVersion asks for features, because VerneMQ's API does not report its version.
func (s *source) readVersion(ctx context.Context) (v version, err error) {
	ignore := func(*struct{}) {}
	err = table(ctx, s, "session/show", []string{"queue_started_at", "client_id=mqadmin-migrate"}, ignore) // since 1.7
	switch {
	case errors.Is(err, errBadRequest):
	case err != nil:
		return v, err
	case readTable(ctx, s, "show/coordinate_registrations", "--all", ignore) == nil: // since 1.8; an unknown setting resets the connection
		return v, nil
	}
	v.renumbers = true
	err = readTable(ctx, s, "show/retry_interval/max_inflight_messages", "--all", func(row *map[string]text) {
		window := (*row)["max_inflight_messages"].number()
		mayReuseIDs := window == 0 || window >= math.MaxUint16
		if mayReuseIDs || (*row)["retry_interval"].number() < minRetryInterval {
			v.hazard = fmt.Errorf("with its present settings, VerneMQ before 1.8 can discard a queue that is being read; first run: %s", prepareOldVersion)
		}
	})
	return v, err
}
