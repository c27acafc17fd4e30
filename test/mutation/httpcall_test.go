package mutation

// httpCallMutants break the transport that all handlers share.
var httpCallMutants = []mutant{
	{
		"H1", "net/http may resend on HTTP/1", "call/httpcall/wire.go",
		`w.awaiting.Store(!w.resendable)`, `w.awaiting.Store(false)`,
		"call/httpcall.TestTransport_DoesNotResendOnHTTP1",
	},
	{
		"H1", "net/http may resend on HTTP/2", "call/httpcall/wire.go",
		`w.cancel(errBroken)`, `_ = errBroken`,
		"call/httpcall.TestTransport_DoesNotResendOnHTTP2",
	},
	{
		"H2", "a request without a response is no evidence", "call/httpcall/evidence.go",
		`e.lose(n, "a request received no response")`, `e.remember(n)`,
		"call/httpcall.TestCorrect_OverrulesNotApplied",
	},
	{
		"H2", "an earlier applied request is no evidence", "call/httpcall/evidence.go",
		`e.started++`, `e.started, e.reason = e.started+1, ""`,
		"call/httpcall.TestCorrect_OverrulesNotApplied",
	},
	{
		"H3", "an at-most-once call repeats a request after a 5xx", "call/httpcall/evidence.go",
		`if got.status/100 != 2 {`, `if got.status/100 == 3 {`,
		"call/httpcall.TestCall_BlocksARepeatOnlyIfAtMostOnce",
	},
	{
		"H4", "an error keeps the paths of its URLs", "call/httpcall/secrets.go",
		`return absoluteURL.ReplaceAllString(text, "$1$2")`, `return text`,
		"call/httpcall.TestRedact_LeavesOnlyOrigins",
	},
	{
		"H5", "a gateway's error page is a rejection", "call/httpcall/classify.go",
		`m, description = UnknownRetry, description+ErrorPageNote`, `description += ErrorPageNote`,
		"call/httpcall.TestErrorPage_IsAnUnknownOutcome",
	},
	{
		"H5", "a Go handler's reading of an error page is trusted", "call/httpcall/evidence.go",
		`case got.page && errorPageStatus(got.status):`, `case got.page && got.status == 0:`,
		"call/httpcall.TestErrorPage_IsAnUnknownOutcome",
	},
	{
		"H10", "any 2xx passes CheckResponse", "call/httpcall/page.go",
		`if !r.IsHTML() {`, `if true {`,
		"call/httpcall.TestCheckPage_RejectsOnlyAnUnexpectedPage",
	},
	{
		"H6", "a busy connection is never replaced", "call/httpcall/connections.go",
		`time.AfterFunc(generationLifetime, g.retire)`, `time.AfterFunc(1000*generationLifetime, g.retire)`,
		"call/httpcall.TestConnections_ReplaceBusyConnections",
	},
	{
		"H6", "a trial reuses a connection", "call/httpcall/connections.go",
		`old != nil && (trial == nil || old.trial == trial)`, `old != nil`,
		"call/httpcall.TestConnections_TrialUsesANewConnection",
	},
	{
		"H7", "an alert after the request was written proves nothing", "call/httpcall/wire.go",
		`return nil, false, alert`, `return nil, true, alert`,
		"call/httpcall.TestCertificate_AlertProvesThatNothingWasApplied",
	},
	{
		"H7", "a reset counts as a refused certificate", "call/httpcall/certificate.go",
		`case !sent && !isDialError(err)`, `case !isDialError(err)`,
		"call/httpcall.TestCertificate_ResetIsUnknown",
	},
	{
		"H7", "a 400 for an expired certificate is a rejection", "call/httpcall/transport.go",
		`got.refusal.asUnauthorized(resp)`, `_ = resp`,
		"call/httpcall.TestCertificate_StatusIsA401OnlyForAnInvalidCertificate",
	},
	{
		"H8", "requests with different keys are merged", "call/httpcall/keys.go",
		`key: sent}, asked)`, `key: sent}, sent)`,
		"call/httpcall.TestMergesKeys_ComparesRequestsWithOneURLAndKey",
	},
	{
		"H9", "a malformed request may have been sent", "call/httpcall/wire.go",
		` && !isMalformed(err)`, ``,
		"call/httpcall.TestTransport_MalformedRequestIsNotSent",
	},
}
