package sim

import (
	"fmt"
	"slices"
	"sync"
)

// tokenSize is the length of each appended token.
const tokenSize = 5

// appendHistory checks the replies about one key, to which clients append unique tokens. APPEND returns the token's
// position, and GET all tokens in order. So the replies are linearizable if they agree on each position, and none
// misses a position that was confirmed before its command was sent. The zero value is ready.
type appendHistory struct {
	mu sync.Mutex
	// tokens has the token that replies have shown at each position, or "".
	tokens []string
	// displaced were confirmed at a position that another had, and refused were reported as not executed.
	displaced, refused []string
	issued             int
}

// begin returns a new token, and the number of positions that a command sent from now on must find.
func (h *appendHistory) begin() (token string, floor int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.issued++
	return fmt.Sprintf("%0*x,", tokenSize-1, h.issued), len(h.tokens)
}

// appended checks the reply to APPEND.
func (h *appendHistory) appended(token string, floor, length int) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	at := length/tokenSize - 1
	if err := h.place(token, at); err != nil || at >= floor {
		return err
	}
	return fmt.Errorf("a write follows %d others, after %d were confirmed", at, floor)
}

// read checks the reply to GET.
func (h *appendHistory) read(value string, floor int) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(value)/tokenSize < floor {
		return fmt.Errorf("a read shows %d writes, after %d were confirmed", len(value)/tokenSize, floor)
	}
	for at := range len(value) / tokenSize {
		if err := h.place(tokenAt(value, at), at); err != nil {
			return err
		}
	}
	return nil
}

// refuse checks a reply that says that a write was not executed.
func (h *appendHistory) refuse(token string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.refused = append(h.refused, token); slices.Contains(h.tokens, token) {
		return fmt.Errorf("write %q was executed and refused", token)
	}
	return nil
}

func (h *appendHistory) place(token string, at int) error {
	for len(h.tokens) <= at {
		h.tokens = append(h.tokens, "")
	}
	switch {
	case h.tokens[at] == token:
	case h.tokens[at] != "":
		h.displaced = append(h.displaced, token)
		return fmt.Errorf("write %q has replaced the confirmed write %q", token, h.tokens[at])
	case slices.Contains(h.tokens, token):
		return fmt.Errorf("write %q appears at two positions", token)
	case slices.Contains(h.refused, token):
		return fmt.Errorf("write %q was executed and refused", token)
	default:
		h.tokens[at] = token
	}
	return nil
}

// heldBy reports whether a copy of the key has every confirmed write in its place.
func (h *appendHistory) heldBy(value string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for at, token := range h.tokens {
		if token != "" && token != tokenAt(value, at) {
			return false
		}
	}
	return true
}

// confirmed returns the tokens of all confirmed writes.
func (h *appendHistory) confirmed() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := slices.DeleteFunc(slices.Concat(h.tokens, h.displaced), func(token string) bool { return token == "" })
	slices.Sort(all)
	return slices.Compact(all)
}

func tokenAt(value string, at int) string {
	return value[min(at*tokenSize, len(value)):min((at+1)*tokenSize, len(value))]
}
