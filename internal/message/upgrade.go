package message

import "errors"

// ErrUpgradeRequired rejects a feature that processes of the first release would
// mishandle, for as long as they may share the database.
var ErrUpgradeRequired = errors.New(`the database is at format version 1: replace all processes of the previous release, then run "taskctl upgrade"`)
