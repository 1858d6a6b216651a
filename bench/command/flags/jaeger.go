package flags

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"

	"sluice/internal/calls"
)

const (
	// otlpHTTPPort is the standard port of OTLP over HTTP. Any other port is taken to be gRPC.
	otlpHTTPPort = "4318"
	// JaegerPagePort is the standard port of Jaeger's web page.
	JaegerPagePort = "16686"
)

// Jaeger is the HOST:PORT of --jaeger. It is empty without that flag.
type Jaeger string

// Jaeger adds the flag. The returned function validates it.
func (s *Set) Jaeger(j *Jaeger) (finish func() error) {
	given := s.String("jaeger", "", "trace every request to the OTLP collector at `HOST:PORT`, such as "+
		"127.0.0.1:4317. Port 4318 uses HTTP, others gRPC")
	return func() error {
		if !s.Given("jaeger") {
			return nil
		}
		u, err := url.Parse("http://" + strings.TrimPrefix(*given, "http://"))
		if err != nil || u.Hostname() == "" || u.Port() == "" || len(u.Path) > 1 {
			return fmt.Errorf("invalid --jaeger address %q: expected HOST:PORT, such as 127.0.0.1:4317", *given)
		}
		if u.Port() == JaegerPagePort {
			return errors.New("16686 is the port of Jaeger's web page; --jaeger needs its OTLP port, usually 4317")
		}
		*j = Jaeger(u.Host)
		return nil
	}
}

// Service returns the name under which a member's spans are listed.
func Service(member string) string { return "sluice-" + member }

// MemberFlags returns the flags with which a member exports every request.
func (j Jaeger) MemberFlags(member string) []string {
	if j == "" {
		return nil
	}
	exporter := "grpc"
	if strings.HasSuffix(string(j), ":"+otlpHTTPPort) {
		exporter = "http"
	}
	return []string{
		"--enable-distributed-tracing", "--distributed-tracing-address=" + string(j), "--trace-exporter=" + exporter,
		"--distributed-tracing-sampling-rate=1000000", "--distributed-tracing-service-name=" + Service(member),
		"--trace-spans-per-second=10000000",
	}
}

// MemberEnv tells the members where Jaeger's page is, so that they can link to traces. The user's own attributes come
// last, and so take precedence.
func (j Jaeger) MemberEnv() []string {
	const variable = "OTEL_RESOURCE_ATTRIBUTES"
	host, _, err := net.SplitHostPort(string(j))
	if err != nil { // there is no --jaeger
		return nil
	}
	attributes := calls.JaegerAttribute + "=http://" + net.JoinHostPort(host, JaegerPagePort) + "," + os.Getenv(variable)
	return []string{variable + "=" + strings.TrimSuffix(attributes, ",")}
}
