// Package sentinels tests changes to the passwords that sentinels require, through the CLI.
package sentinels
