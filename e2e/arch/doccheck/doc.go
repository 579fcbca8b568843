// Package doccheck checks README.md, CHANGELOG.md and all pages below docs/: the tests that they name exist, links and
// anchors resolve, every hazard is listed, and the manual stays within its word limit. It contains only tests.
package doccheck
