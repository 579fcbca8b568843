package main

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/audit"
)

// TestAuditListsWhoWasShownAPassword also checks that a refusal leaves no entry, and that a new password gets its own.
func TestAuditListsWhoWasShownAPassword(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	applied(s)
	s.run("credentials", "show", "main").want(t, exitOther, "", "no password yet")
	for range 2 {
		generated(s)
		s.run("credentials", "show", "main").want(t, exitGood, planted, "")
	}
	var reads []string
	for _, a := range decoded[audit.Log](t, s.run("audit", "main", "-o", "json").stdout).Entries {
		if a.Read && a.Who != "" && a.From != "" {
			reads = append(reads, a.Command())
		}
	}
	if !slices.Equal(reads, []string{"credentials show main", "credentials show main"}) || strings.Contains(s.raw(), planted) {
		t.Errorf("the reads are %q, and Consul has:\n%s", reads, s.raw())
	}
}

func TestUnwritableAuditEntryBlocksNothing(t *testing.T) {
	t.Parallel()
	for name, status := range map[string]int{"denied": http.StatusForbidden, "no leader": http.StatusInternalServerError, "no response": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, finished := newSite(t), make(chan struct{})
			generated(s)
			readOnly := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.Method == http.MethodGet:
					s.stand.Handler().ServeHTTP(w, r)
				case status == 0:
					<-finished
				default:
					w.WriteHeader(status)
				}
			}))
			defer readOnly.Close()
			defer close(finished)
			s.address = readOnly.URL
			s.run("credentials", "show", "main").want(t, exitGood, planted, "may be missing from redfleet audit")
		})
	}
}

func TestRoleListWithoutACLs(t *testing.T) {
	t.Parallel()
	newSite(t).run("role", "list").want(t, exitGood, "ACLs are disabled", "")
}
