package hook

// PointsOf returns the hooks that a plugin implements.
func PointsOf(plugin any) []Point { return pointsOf(plugin) }
