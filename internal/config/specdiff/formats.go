package specdiff

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// savedFormat is the version of the plan format.
const savedFormat = 1

// maxSavedValues exceeds the JSON values in the largest allowed plan.
const maxSavedValues = 250_000

// IsSaved reports whether text is a saved plan. TOML never starts with a brace.
func IsSaved(text []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) }

// ReadSaved parses a saved plan.
func ReadSaved(name string, text []byte) (Saved, error) {
	var s Saved
	if textfile.CountJSONValues(text) > maxSavedValues {
		return s, fmt.Errorf("%s has more than %d JSON values, too many for a plan; create one with redfleet plan FILE --out PLAN", name, maxSavedValues)
	}
	err := json.Unmarshal(text, &s)
	switch {
	case s.Format > savedFormat:
		return s, fmt.Errorf("%s was saved by a newer redfleet (plan format %d); apply it with that version, or plan again", name, s.Format)
	case err != nil && (s.Format > 0 || !json.Valid(text)):
		return s, fmt.Errorf("%s is neither a TOML spec nor a complete plan (%w); create a plan with redfleet plan FILE --out PLAN", name, err)
	case s.Format < 1 || s.Asked.Spec == "":
		return s, fmt.Errorf("%s is JSON but not a plan; write specs in TOML, or create a plan with redfleet plan FILE --out PLAN", name)
	}
	return s, nil
}

// displayNames translates the To of a line without a key for display. The stored values cannot change, because apply
// compares them with plans that earlier versions have saved.
var displayNames = strings.NewReplacer(
	"made: ", "create: ",
	"made anew", "recreate",
	"taken down", "remove",
	"its settings once more", "reapply settings",
	"keys can go", "keys may be evicted",
	"a change that had begun comes to its end", "complete the change in progress",
	"the master moves", "switch over the master",
	"the masters move", "switch over the masters",
	"a sentinel more", "add a sentinel",
	"a replica more", "add a replica",
	"a sentinel less", "remove a sentinel",
	"a replica less", "remove a replica",
	"stays as it is", "no change",
	"the sentinels get ", "switch the sentinels to ",
)
