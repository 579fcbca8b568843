package keycopy

import (
	"context"
	"strings"
	"sync"
)

// watch is a connection on which keys are watched.
type watch struct {
	sh   *shard
	db   int
	conn *bulkConn
	// refused is set if a key could not be watched, because its slot is moving.
	refused bool
	// asking is held by touched, which the reads of several servers call.
	asking sync.Mutex
}

// watch starts to watch keys. It does not affect other clients' transactions.
func (sh *shard) watch(ctx context.Context, db int, keys []*suspect) (*watch, error) {
	conn, err := sh.acquire(ctx, db)
	if err != nil {
		return nil, sh.wrapError(ctx, "WATCH", err)
	}
	var r request
	for _, k := range keys {
		r.add("WATCH", k.name)
	}
	w := &watch{sh: sh, db: db, conn: conn}
	replies, err := sh.roundTrip(ctx, conn, r, pipelineTimeout)
	for i := 0; err == nil && i < len(replies); i++ {
		if err = replies[i].err(); isRedirect(err) {
			w.refused, err = true, nil
		}
	}
	if err != nil {
		w.abandon()
		return nil, sh.wrapError(ctx, "WATCH", err)
	}
	return w, nil
}

// end runs an empty transaction, and reports whether the keys were untouched. If that fails, as it does after the
// server's idle timeout, they count as touched.
func (w *watch) end(ctx context.Context) (untouched bool, _ error) {
	var r request
	r.add("MULTI")
	r.add("EXEC")
	replies, err := w.sh.roundTrip(ctx, w.conn, r, pipelineTimeout)
	if err != nil {
		return false, context.Cause(ctx)
	}
	if err := replies[0].err(); err != nil {
		return false, w.sh.wrapError(ctx, "MULTI", err)
	}
	if replies[1].err() == nil {
		w.sh.release(w.db, w.conn)
		w.conn = nil
	}
	return replies[1].kind == '*' && replies[1].number == 0 && !w.refused, nil
}

// touched reports whether a client has written to a watched key so far, without ending the watch.
func (w *watch) touched(ctx context.Context) bool {
	w.asking.Lock()
	defer w.asking.Unlock()
	var r request
	r.add("CLIENT", "INFO")
	replies, err := w.sh.roundTrip(ctx, w.conn, r, pipelineTimeout)
	if err != nil {
		return true
	}
	_, flags, _ := strings.Cut(replies[0].text, " flags=")
	flags, _, _ = strings.Cut(flags, " ")
	return strings.Contains(flags, "d")
}

// abandon closes the connection, unless end has released it.
func (w *watch) abandon() {
	if w.conn != nil {
		_ = w.conn.Close()
	}
}
