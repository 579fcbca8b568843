package consul

import "context"

// Deprecated: Use RestartWatches.
func (c *Client) LookAgain() { c.RestartWatches() }

// OnWrite makes c call fn for each transaction that it commits. Call it before c is used.
//
// Deprecated: Use WithOnWrite.
func (c *Client) OnWrite(fn func(context.Context, []Op)) { c.onWrite = fn }
