package meta

import "context"

// Sync returns when this node has applied every command that was committed before the call. It fails without a
// quorum.
func (s *Store) Sync(ctx context.Context) error {
	// No route has an empty filter, so the command changes nothing, and every released version knows it.
	index, err := s.ClearRoutes(ctx, "", []string{""}, Options{})
	if err != nil {
		return err
	}
	return s.WaitApplied(ctx, index)
}
