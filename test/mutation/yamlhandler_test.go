package mutation

// yamlHandlerMutants break the handlers that handlers.yaml declares.
var yamlHandlerMutants = []mutant{
	{
		"D6", "an interrupted expression fails the task", "call/yamlhandler/request.go",
		`errors.Is(err, jq.ErrInterrupted) || `, ``,
		"call/yamlhandler.TestCall_InterruptedExpressionIsRetried",
	},
	{
		"D7", "poll.failed is believed on every error status", "call/yamlhandler/proof.go",
		`return r.requiresOfPollError()`, `return anyMatch`,
		"call/yamlhandler.TestPoll_FailedSeesOnlyTheErrorStatusesThatItTests",
	},
	{
		"D7", "a range includes the errors of the poll request", "call/yamlhandler/proof.go",
		`, slices.Contains(pollErrors, r.Status):`, `:`,
		"call/yamlhandler.TestPoll_FailedSeesOnlyTheErrorStatusesThatItTests",
	},
	{
		"D7", "the body of a gateway's error can be a success", "call/yamlhandler/proof.go",
		`(fromGateway(r.Status) || empty)`, `empty`,
		"call/yamlhandler.TestProof_BodyAloneMakesNoSuccessOfAGatewayError",
	},
	{
		"D7", "the body of a 5xx proves that nothing was applied", "call/yamlhandler/proof.go",
		`r.Status >= 500, r.Status < 400 && empty:`, `r.Status < 400 && empty:`,
		"call/yamlhandler.TestProof_BodyAloneProvesNothingAfterAPossibleEffect",
	},
	{
		"D10", "a maintenance page completes a call", "call/yamlhandler/classify.go",
		`if page && r.successful() {`, `if false {`,
		"call/yamlhandler.TestPage_CompletesACallOnlyIfRecognised",
	},
	{
		"D10", "an accepted operation completes a call", "call/yamlhandler/classify.go",
		`r.monitor() != "" &&`, `false &&`,
		"call/yamlhandler.TestAccepted_CompletesACallOnlyIfItsStatusIsNamed",
	},
	{
		"D8", "response.unauthorized keeps the token", "call/yamlhandler/classify.go",
		`r.Status == http.StatusUnauthorized &&`, `x.status == http.StatusUnauthorized &&`,
		"call/yamlhandler.TestOAuth2_UnauthorizedReplacesTheToken",
	},
	{
		"D9", "a refresh does not wait for running calls", "call/yamlhandler/oauth2.go",
		`limit := time.AfterFunc(maxReservation, release)`, `limit := time.AfterFunc(0, release)`,
		"call/yamlhandler.TestOAuth2_RefreshRevokesNoTokenThatACallDependsOn",
	},
	{
		"D9", "a call uses the old token after a refresh without a response", "call/yamlhandler/oauth2.go",
		` && (!atMostOnce || !s.superseded)`, ``,
		"call/yamlhandler.TestOAuth2_FailedRefreshMayHaveRevokedTheToken",
	},
}
