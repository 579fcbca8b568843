package consul

import (
	"errors"
	"sync"
)

// Once returns an OnError callback that suppresses repeats. For each watch or lease, it calls tell
// on the first failure, on a different class of error and on recovery. It is safe for concurrent
// use and serializes calls to tell.
func Once(tell func(what string, err error)) func(what string, err error) {
	var mu sync.Mutex
	failing := map[string]string{}
	return func(what string, err error) {
		mu.Lock()
		defer mu.Unlock()
		kind, was := kindOf(err), failing[what]
		if kind == was {
			return
		}
		failing[what] = kind
		if err == nil {
			delete(failing, what)
		}
		tell(what, err)
	}
}

// kindOf returns an error's class without varying details such as ports, or "" for nil.
func kindOf(err error) string {
	if err == nil {
		return ""
	}
	for _, kind := range []error{ErrOut, ErrDenied, ErrSessionGone, ErrLeaseLost, ErrConflict} {
		if errors.Is(err, kind) {
			return kind.Error()
		}
	}
	return err.Error()
}
