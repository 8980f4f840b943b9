package standin

// ListTakenOver returns the names of the members that are down, and whose jobs this node lends from their replicas.
func (s *Service) ListTakenOver() (names []string) {
	s.eachOpen(func(in *standIn) {
		m, isMember := s.cfg.Meta.Member(in.node)
		isDown := !s.cfg.Port.IsUp(in.node) && !s.cfg.Port.IsHeard(in.node)
		if isMember && isDown && in.isLending.Load() {
			names = append(names, m.Name)
		}
	})
	return names
}
