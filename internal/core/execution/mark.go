package execution

// A Mark on an execution records that the task of one run may not have been sent. It is cheaper than writing and
// deleting an outbox entry. A mark is ignored once its run has finished, so no write is needed to clear it then.
type Mark struct {
	ExecutionID string `json:"id"`
	Run         int    `json:"run"`
	ETag        ETag   `json:"_etag"` // the ETag of the marked execution
}

// Marked reports whether the execution is RUNNING, and its current run is marked as unsent.
func (s Stored) Marked() bool {
	return s.Execution.Status == Running && s.UnsentRun == s.Execution.Run
}

// Version returns the ETag that API callers see. Clearing the "unsent" Mark changes the stored ETag, but no field
// that callers can see. So Version keeps returning the submission's ETag until the execution really changes.
func (s Stored) Version() ETag {
	if s.MarkedETag != "" && s.Execution.Status == Running && len(s.Execution.History) == 1 && !s.Extended {
		return s.MarkedETag
	}
	return s.ETag
}
