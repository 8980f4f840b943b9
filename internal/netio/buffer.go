package netio

import "sync"

// The sizes of pooled read buffers. A small one has room for hundreds of small packets, and a large one for several large
// packets, so that a busy connection needs few reads.
const (
	smallBuffer = 16 << 10
	largeBuffer = 128 << 10
)

var (
	smallBuffers = sync.Pool{New: func() any { return new(make([]byte, smallBuffer)) }}
	largeBuffers = sync.Pool{New: func() any { return new(make([]byte, largeBuffer)) }}
)

// readBuffer has the bytes that a Reader has read and its Handler has not handled.
type readBuffer struct {
	buf    []byte  // nil while the connection is idle
	r, w   int     // the unhandled bytes are buf[r:w]
	pooled *[]byte // buf, if it is from a pool
}

// ensureRoom makes room for data behind w. The buffer grows only after it was filled, never by the length in a header,
// which may be false. canReadMuch says that one read may return more than a small buffer has room for.
func (r *Reader) ensureRoom(canReadMuch bool) {
	switch rest := r.w - r.r; {
	case r.buf == nil && r.isBulky:
		r.moveToPooled(&largeBuffers)
	case r.buf == nil:
		r.moveToPooled(&smallBuffers)
	case r.w < len(r.buf):
	case canReadMuch && len(r.buf) < largeBuffer && rest > smallBuffer/4:
		r.isBulky = true
		r.moveToPooled(&largeBuffers)
	case r.r > 0:
		r.r, r.w = 0, copy(r.buf, r.buf[r.r:r.w])
	default:
		r.moveTo(make([]byte, 2*len(r.buf)))
	}
}

// shrink keeps a connection that waits for the rest of a packet from holding much more memory than it has sent.
func (b *readBuffer) shrink() {
	switch rest := b.w - b.r; {
	case rest == 0:
		b.releaseBuffer()
	case len(b.buf) != largeBuffer || rest >= largeBuffer/4:
	case rest < smallBuffer:
		b.moveToPooled(&smallBuffers)
	default:
		b.moveTo(make([]byte, 2*rest))
	}
}

func (b *readBuffer) moveToPooled(pool *sync.Pool) {
	pooled := pool.Get().(*[]byte)
	b.moveTo(*pooled)
	b.pooled = pooled
}

func (b *readBuffer) moveTo(buf []byte) {
	n := copy(buf, b.buf[b.r:b.w])
	b.releaseBuffer()
	b.buf, b.w = buf, n
}

// room returns the memory for the next read. It is limited, so that the Handler can pause in the middle of a large packet.
func (b *readBuffer) room() []byte { return b.buf[b.w:min(len(b.buf), b.w+largeBuffer)] }

// releaseHandled returns the buffer to its pool unless it has a part of a packet. The buffer of a very large packet is
// not kept for the beginning of the next one.
func (b *readBuffer) releaseHandled() {
	switch rest := b.w - b.r; {
	case rest == 0:
		b.releaseBuffer()
	case len(b.buf) > 4*largeBuffer && rest <= largeBuffer:
		b.moveToPooled(&largeBuffers)
	}
}

func (b *readBuffer) releaseBuffer() {
	switch {
	case b.pooled == nil:
	case len(b.buf) == smallBuffer:
		smallBuffers.Put(b.pooled)
	default:
		largeBuffers.Put(b.pooled)
	}
	*b = readBuffer{}
}
