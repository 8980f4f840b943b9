package machine

// prepareFiles has nothing to do, because Windows has no umask, and the admin socket is a named pipe there.
func prepareFiles() error { return nil }
