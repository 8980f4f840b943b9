package protocol

// A series consists of logs between which the store has answered no batch alone. The replica of an earlier log is therefore as good as
// that of a later one that has not reached the holder yet. The low bits of an id name the series, and the high bits count its logs.

const seriesBits = 48

// NextLog returns the id that follows a log in its series.
func NextLog(log uint64) uint64 { return log + 1<<seriesBits }

// Continues reports whether a log is equal to another one, or later in the same series. The count may have wrapped around.
func Continues(log, earlier uint64) bool {
	return IsSameSeries(log, earlier) && int64(log-earlier) >= 0
}

// IsSameSeries reports whether two logs belong to one series.
func IsSameSeries(a, b uint64) bool { return (a-b)%(1<<seriesBits) == 0 }
