// Package page is the page that each coordinator serves.
package page

import "net/http"

// Handler serves its files.
func Handler() http.Handler { return http.NotFoundHandler() }
