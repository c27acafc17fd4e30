package mutation

// ofYAMLHandlers are the mutants of the handlers that handlers.yaml declares.
var ofYAMLHandlers = []variant{
	{
		"D6", "an interrupted expression fails the task", "downstream/request.go",
		`errors.Is(err, jq.ErrInterrupted) || `, ``,
		"downstream.TestCall_InterruptedExpressionIsRetried",
	},
	{
		"D7", "poll.failed is tested on every error status", "downstream/poll.go",
		`slices.Contains(p.failedWith, r.status)`, `!slices.Contains(p.failedWith, 0)`,
		"downstream.TestPoll_FailedSeesOnlyTheErrorStatusesThatItTests",
	},
	{
		"D7", "a range includes the errors of the poll request", "downstream/poll_status.go",
		`!slices.Contains(pollErrors, status) && `, ``,
		"downstream.TestPoll_FailedSeesOnlyTheErrorStatusesThatItTests",
	},
}
