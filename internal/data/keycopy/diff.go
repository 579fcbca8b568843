package keycopy

import (
	"fmt"
	"strings"
)

// Diff is the result of a comparison. A key that changes meanwhile can count as different.
type Diff struct {
	// Equal counts keys with the same type, value and expiry on both sides.
	Equal int64 `json:"equal"`
	// Missing counts keys only in the source. Extra counts keys only in the target. Other counts keys that differ.
	Missing int64 `json:"missing"`
	Extra   int64 `json:"extra"`
	Other   int64 `json:"other"`
	// Uncompared counts keys on both sides whose type cannot be compared.
	Uncompared int64 `json:"uncompared,omitempty"`
	// Keys lists the first 1,000 keys not found equal.
	Keys []Difference `json:"keys,omitempty"`
}

// Difference is a key, and how it differs.
type Difference struct {
	Key Key    `json:"key"`
	How string `json:"how"`
}

// Values of Difference.How.
const (
	Missing     = "missing"
	Extra       = "extra"
	OtherValue  = "another value"
	OtherExpiry = "another expiry"
	NotCompared = "its type cannot be compared"
	// Only CompareReplicas reports these. They count as not compared.
	Hot       = "it kept changing"
	Oversized = "it is too large"
	Moving    = "its slot is moving"
)

const maxNamed = 1000

// Differing returns the number of keys known to differ.
func (d Diff) Differing() int64 { return d.Missing + d.Extra + d.Other }

// Add merges more into d.
func (d *Diff) Add(more Diff) {
	d.Equal = d.Equal + more.Equal
	d.Missing = d.Missing + more.Missing
	d.Extra = d.Extra + more.Extra
	d.Other = d.Other + more.Other
	d.Uncompared += more.Uncompared
	d.Keys = append(d.Keys, more.Keys[:min(len(more.Keys), max(maxNamed-len(d.Keys), 0))]...)
}

// String returns the counts and a few example keys.
func (d Diff) String() string {
	var named []string
	for _, difference := range d.Keys[:min(len(d.Keys), 5)] {
		named = append(named, fmt.Sprintf("%s (%s)", difference.Key, difference.How))
	}
	text := fmt.Sprintf("%d keys are equal", d.Equal)
	if d.Equal == 1 {
		text = "1 key is equal"
	}
	if d.Differing() > 0 {
		text += fmt.Sprintf(", %d missing, %d extra, %d different", d.Missing, d.Extra, d.Other)
	}
	if d.Uncompared > 0 {
		text += fmt.Sprintf(", %d not compared", d.Uncompared)
	}
	if len(named) > 0 {
		text += ": " + strings.Join(named, ", ")
	}
	return text
}

func (d *Diff) note(k Key, how string) {
	switch how {
	case "":
		d.Equal++
		return
	case Missing:
		d.Missing++
	case Extra:
		d.Extra++
	case NotCompared, Hot, Oversized, Moving:
		d.Uncompared++
	default:
		d.Other++
	}
	k.Name = strings.Clone(k.Name) // it can share its memory with the value
	d.Keys = append(d.Keys, Difference{k, how})
}
