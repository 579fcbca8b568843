// Package volumes tests groups whose directories are missing on all nodes, as if their volumes were not mounted.
package volumes
