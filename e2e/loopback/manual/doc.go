// Package manual runs the commands of the quickstart and the disaster recovery recipes, reading them from the Markdown
// pages, and has the binary parse the redfleet commands of the other pages. It contains only tests.
package manual
