package view

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/redfleet/redfleet/internal/fleet"
)

// certificates returns status lines for certificates that expire soon, or for the next to expire.
func certificates(all []fleet.CertificateStatus, s Style) string {
	var lines []string
	for _, c := range all {
		if c.Soon {
			lines = append(lines, s.warn("certificate expires soon")+": "+certificateOf(c)+", at "+utc(c.Ends))
		}
	}
	if len(lines) == 0 {
		return s.dim("certificates: next to expire is " + certificateOf(all[0]) + ", at " + utc(all[0].Ends))
	}
	return strings.Join(lines, "\n  ")
}

func certificateOf(c fleet.CertificateStatus) string {
	switch c.Of {
	case fleet.OfAuthority:
		return "the fleet CA or the group issuer"
	case fleet.OfClient:
		return "client " + c.Name
	}
	return c.Name
}

func utc(t time.Time) string { return t.UTC().Format("2006-01-02 15:04") + " UTC" }

// Clients writes the certificates that were issued for a group's clients.
func Clients(w io.Writer, group string, all []fleet.ClientCertificate, now time.Time, s Style) error {
	if len(all) == 0 {
		_, err := fmt.Fprintf(w, "group %s has no client certificates; to create one, run: redfleet tls issue %s NAME\n", group, group)
		return err
	}
	t := newTable(s, "name", "id", "expires", "state")
	for _, c := range all {
		state := s.good("valid")
		if !c.Revoked.IsZero() {
			state = s.bad("revoked") + " at " + utc(c.Revoked)
		} else if now.After(c.Ends) {
			state = s.bad("expired")
		}
		t.AppendRow(table.Row{c.Name, c.ID, utc(c.Ends), state})
	}
	return write(w, "", t)
}
