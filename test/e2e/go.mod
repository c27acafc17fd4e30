module oneeffect/test/e2e

go 1.26.0

require (
	github.com/chromedp/cdproto v0.160.1
	github.com/chromedp/chromedp v0.23.1
	github.com/go-jose/go-jose/v4 v4.1.9
)

require github.com/go-json-experiment/json v0.0.0-20260213210345-44df1a37e875 // indirect
