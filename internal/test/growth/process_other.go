//go:build !linux

package growth

import (
	"errors"
	"time"
)

var errNotLinux = errors.New("the benchmark can measure other processes only on Linux")

func readCPUTime(int) (time.Duration, error) { return 0, errNotLinux }
func resetPeak(int) error                    { return errNotLinux }
func readPeak(int) int64                     { return 0 }
