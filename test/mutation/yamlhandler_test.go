package mutation

// yamlHandlerMutants break the handlers that handlers.yaml declares.
var yamlHandlerMutants = []mutant{
	{
		"D6", "an interrupted expression fails the task", "yamlhandler/request.go",
		`errors.Is(err, jq.ErrInterrupted) || `, ``,
		"yamlhandler.TestCall_InterruptedExpressionIsRetried",
	},
	{
		"D7", "poll.failed is tested on every error status", "yamlhandler/poll.go",
		`slices.Contains(p.failedWith, r.Status)`, `!slices.Contains(p.failedWith, 0)`,
		"yamlhandler.TestPoll_FailedSeesOnlyTheErrorStatusesThatItTests",
	},
	{
		"D7", "a range includes the errors of the poll request", "yamlhandler/poll.go",
		`!slices.Contains(pollErrors, status) && `, ``,
		"yamlhandler.TestPoll_FailedSeesOnlyTheErrorStatusesThatItTests",
	},
}
