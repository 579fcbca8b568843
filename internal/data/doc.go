// Package data is the area for copying a group's data: backups and their storage, restores and imports. Its packages
// may import internal/redis and the layers below it.
package data
