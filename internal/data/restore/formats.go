package restore

import (
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// formatError is keycopy.ErrNewer for a part of the source, with the header of its snapshot if it has one.
type formatError struct {
	head rdb.Aux
	error
}

func (e *formatError) Unwrap() error { return e.error }

// advise adds a remedy for a group that runs the given engines.
func (e *formatError) advise(group []string) error {
	for _, reader := range group {
		if advice := rdb.FormatAdvice(e.head.Writer(), reader); advice != "" {
			// The other engine need not be the newer one.
			cause := strings.TrimPrefix(e.Error(), keycopy.ErrNewer.Error()+": ")
			return fmt.Errorf("%s. The group runs %s; %s", cause, reader, advice)
		}
	}
	return fmt.Errorf("%w. Install the group's engine, %s, on this host, or pass its binary with --redis-server or --valkey-server", e, group[0])
}
