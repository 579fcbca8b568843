package relay

// buffer is a byte queue. It grows in pieces, so a slow client's backlog is never copied.
type buffer struct {
	// The data starts at pieces[0][from].
	pieces [][]byte
	from   int
	size   int
	// small is an unpooled piece for short data.
	small []byte
}

const (
	piece, smallPiece = 64 << 10, 512
	// sparePieces and spareBytes limit the pooled pieces and requests, respectively.
	sparePieces, spareBytes = 256, 32 << 20
)

// spare pools unused pieces and requests. An idle relay releases them.
type spare struct {
	pieces   [][]byte
	requests *request
	bytes    int
}

func (p *spare) piece() (b []byte) {
	n := len(p.pieces)
	if n == 0 {
		return make([]byte, 0, piece)
	}
	b, p.pieces = p.pieces[n-1], p.pieces[:n-1]
	return b
}

func (p *spare) keepPiece(b []byte) {
	if cap(b) == piece && len(p.pieces) < sparePieces {
		p.pieces = append(p.pieces, b[:0])
	}
}

// rest copies a partial command or reply out of the relay's read buffer. Large messages leave a
// remainder after every read, so a pooled piece is kept in held while it is needed.
func (p *spare) rest(held *[]byte, data []byte) []byte {
	if len(data) <= smallPiece || len(data) > piece {
		p.keepPiece(*held)
		*held = nil
		return append([]byte(nil), data...)
	}
	if *held == nil {
		*held = p.piece()
	}
	return append(*held, data...)
}

func (b *buffer) add(p *spare, data []byte) {
	b.size += len(data)
	for len(data) > 0 {
		last := len(b.pieces) - 1
		switch {
		case last < 0 && len(data) <= smallPiece:
			if b.small == nil {
				b.small = make([]byte, 0, smallPiece)
			}
			b.pieces = append(b.pieces, b.small)
		case last < 0, cap(b.pieces[last]) == piece && len(b.pieces[last]) == piece:
			b.pieces = append(b.pieces, p.piece())
		case cap(b.pieces[last]) < piece && len(b.pieces[last])+len(data) > smallPiece:
			b.pieces[last] = append(p.piece(), b.pieces[last]...) // so that it goes out in one write
		default:
			n := min(len(data), cap(b.pieces[last])-len(b.pieces[last]))
			b.pieces[last], data = append(b.pieces[last], data[:n]...), data[n:]
		}
	}
}

// first returns the first chunk of a non-empty buffer.
func (b *buffer) first() []byte { return b.pieces[0][b.from:] }

// drop discards n bytes of the first chunk.
func (b *buffer) drop(p *spare, n int) {
	b.size, b.from = b.size-n, b.from+n
	used := b.pieces[0]
	if b.from < len(used) {
		return
	}
	b.from = 0
	p.keepPiece(used)
	if b.pieces[0] = nil; len(b.pieces) == 1 {
		b.pieces = b.pieces[:0]
	} else {
		b.pieces = b.pieces[1:]
	}
}

// writeTo drains the buffer until a write is short or fails.
func (b *buffer) writeTo(p *spare, write func([]byte) (int, error)) (written int, err error) {
	for b.size > 0 {
		first := b.first()
		n, err := write(first)
		b.drop(p, n)
		if written += n; err != nil || n < len(first) {
			return written, err
		}
	}
	return written, nil
}

// bytes drains the buffer and returns its contents.
func (b *buffer) bytes(p *spare) (all []byte) {
	_, _ = b.writeTo(p, func(data []byte) (int, error) {
		all = append(all, data...)
		return len(data), nil
	})
	return all
}
