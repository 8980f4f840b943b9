package peer

import "cmp"

const defaultBufferSize = 64 << 20

// SetBufferSize replaces Config.BufferSize. A buffer that is above the new size keeps its frames.
func (p *Port) SetBufferSize(bytes int) { p.bufferSize.Store(int64(cmp.Or(bytes, defaultBufferSize))) }

// BufferSize returns the limit for the frames in memory for one node, in bytes.
func (p *Port) BufferSize() int { return int(p.bufferSize.Load()) }
