package servicebus

import (
	"context"
	"sync/atomic"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
)

// credential records whether its last token request failed, because the SDK reports that as a
// lost connection.
type credential struct {
	azcore.TokenCredential // nil with a connection string
	failed                 atomic.Bool
}

// GetToken implements [azcore.TokenCredential].
func (c *credential) GetToken(ctx context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	token, err := c.TokenCredential.GetToken(ctx, o)
	c.failed.Store(err != nil)
	return token, err
}
