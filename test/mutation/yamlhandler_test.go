package mutation

// yamlHandlerMutants break the handlers that handlers.yaml declares.
var yamlHandlerMutants = []mutant{
	{
		"D6", "an interrupted expression fails the task", "yamlhandler/request.go",
		`errors.Is(err, jq.ErrInterrupted) || `, ``,
		"yamlhandler.TestCall_InterruptedExpressionIsRetried",
	},
	{
		"D7", "poll.failed is believed on every error status", "yamlhandler/proof.go",
		`return r.requiresOfPollError()`, `return anyMatch`,
		"yamlhandler.TestPoll_FailedSeesOnlyTheErrorStatusesThatItTests",
	},
	{
		"D7", "a range includes the errors of the poll request", "yamlhandler/proof.go",
		`, slices.Contains(pollErrors, r.Status):`, `:`,
		"yamlhandler.TestPoll_FailedSeesOnlyTheErrorStatusesThatItTests",
	},
	{
		"D7", "the body of a gateway's error can be a success", "yamlhandler/proof.go",
		`(fromGateway(r.Status) || empty)`, `empty`,
		"yamlhandler.TestProof_BodyAloneMakesNoSuccessOfAGatewayError",
	},
	{
		"D7", "the body of a 5xx proves that nothing was applied", "yamlhandler/proof.go",
		`r.Status >= 500, r.Status < 400 && empty:`, `r.Status < 400 && empty:`,
		"yamlhandler.TestProof_BodyAloneProvesNothingAfterAPossibleEffect",
	},
	{
		"D8", "response.unauthorized keeps the token", "yamlhandler/classify.go",
		`r.Status == http.StatusUnauthorized &&`, `x.status == http.StatusUnauthorized &&`,
		"yamlhandler.TestOAuth2_UnauthorizedReplacesTheToken",
	},
	{
		"D9", "a refresh does not wait for running calls", "yamlhandler/oauth2.go",
		`limit := time.AfterFunc(maxReservation, release)`, `limit := time.AfterFunc(0, release)`,
		"yamlhandler.TestOAuth2_RefreshRevokesNoTokenThatACallDependsOn",
	},
	{
		"D9", "a call uses the old token after a refresh without a response", "yamlhandler/oauth2.go",
		` && (!atMostOnce || !s.superseded)`, ``,
		"yamlhandler.TestOAuth2_FailedRefreshMayHaveRevokedTheToken",
	},
}
