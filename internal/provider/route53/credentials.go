package route53

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/rota-dns/rota/internal/provider/rest"
	"github.com/rota-dns/rota/internal/util/resolve"
)

// load reads the environment and the shared files of AWS. It sends no request.
func (o Options) load(hosts *resolve.Hosts) (aws.Config, error) {
	if err := rest.UseProxy(new(http.Transport), o.Proxy); err != nil {
		return aws.Config{}, err
	}
	plain := awshttp.NewBuildableClient().WithTimeout(o.Timeout).WithTransportOptions(hosts.Configure, func(t *http.Transport) {
		_ = rest.UseProxy(t, o.Proxy) // which works, as just seen
	})
	load := []func(*config.LoadOptions) error{
		config.WithHTTPClient(plain),
		config.WithRetryer(func() aws.Retryer { return aws.NopRetryer{} }), // the Publisher looks again
		config.WithDefaultRegion("us-east-1"),
	}
	if o.Region != "" {
		load = append(load, config.WithRegion(o.Region))
	}
	if o.Profile != "" {
		load = append(load, config.WithSharedConfigProfile(o.Profile))
	}
	if !o.AccessKey.IsZero() {
		load = append(load, config.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(o.AccessKey.Reveal(), o.SecretKey.Reveal(), "")))
	}
	c, err := config.LoadDefaultConfig(context.Background(), load...)
	if err != nil {
		return c, fmt.Errorf("configuration of the AWS library: %w", err)
	}
	if b, ok := c.HTTPClient.(*awshttp.BuildableClient); ok && o.Client == nil {
		o.Client = hosts.Transport(b.GetTransport()) // with the CA bundle that the environment names
	}
	c.HTTPClient = &http.Client{
		Transport:     limitedTransport{o.Client},
		Timeout:       o.Timeout, // the library asks for credentials without the deadline of the caller
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	if o.Role != "" {
		c.Credentials = aws.NewCredentialsCache(stscreds.NewAssumeRoleProvider(sts.NewFromConfig(c), o.Role))
	}
	return c, nil
}

// renewedCredentials looks for the credentials anew after a refusal. The library reads its files only once, and keeps
// other credentials until they expire, even if they were revoked.
type renewedCredentials struct {
	o       Options
	hosts   resolve.Hosts
	refused atomic.Bool
	source  atomic.Pointer[aws.CredentialsProvider]
}

// Retrieve keeps the old source if the new one gives nothing: a file may be half written, and the refusal may be about another zone.
func (r *renewedCredentials) Retrieve(ctx context.Context) (aws.Credentials, error) {
	if r.refused.Swap(false) {
		if c, err := r.o.load(&r.hosts); err == nil {
			if _, err := r.retrieveFrom(ctx, c.Credentials); err == nil {
				r.source.Store(&c.Credentials)
			}
		}
	}
	return r.retrieveFrom(ctx, *r.source.Load())
}

func (r *renewedCredentials) retrieveFrom(ctx context.Context, source aws.CredentialsProvider) (aws.Credentials, error) {
	ctx, attempt := r.hosts.Begin(ctx)
	found, err := source.Retrieve(ctx)
	if err != nil {
		attempt.Fail()
	}
	return found, err
}
