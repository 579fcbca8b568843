package relay

// buffer is a queue of bytes. It grows by pieces, so that a client that reads nothing has nothing copied again.
type buffer struct {
	// pieces[0][from:] is first.
	pieces [][]byte
	from   int
	size   int
	// small is its own piece, for when there is little.
	small []byte
}

const (
	piece, smallPiece = 64 << 10, 512
	// sparePieces and spareBytes bound what is kept for later use, of pieces and of requests.
	sparePieces, spareBytes = 256, 32 << 20
)

// spare is what is not in use at the moment. A relay that has nothing to do drops it.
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

// rest copies the beginning of a command or a reply out of the relay's buffer. A stream of large ones has one after
// each read, so that goes into a piece, which is given back when there is none.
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

// first is the beginning of a buffer that is not empty.
func (b *buffer) first() []byte { return b.pieces[0][b.from:] }

// drop takes so many bytes of first away.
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

// writeTo writes as much as is taken, and says how much that was.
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

// bytes empties it.
func (b *buffer) bytes(p *spare) (all []byte) {
	_, _ = b.writeTo(p, func(data []byte) (int, error) {
		all = append(all, data...)
		return len(data), nil
	})
	return all
}
