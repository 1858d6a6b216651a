package settings

var securitySpecs = []Spec{
	{
		Name: "cert-file", Type: Text, Field: "ClientTLS.CertFile",
		FileKeys: []string{"client-transport-security.cert-file"},
		Help:     "Server certificate file for the client URLs.",
	},
	{
		Name: "key-file", Type: Text, Field: "ClientTLS.KeyFile",
		FileKeys: []string{"client-transport-security.key-file"},
		Help:     "Private key file for --cert-file.",
	},
	{
		Name: "client-cert-auth", Type: Bool, Field: "ClientTLS.ClientCertAuth",
		FileKeys: []string{"client-transport-security.client-cert-auth"},
		Help:     "Require a client certificate, and use its common name as the user name.",
	},
	{
		Name: "client-cert-file", Type: Text, Field: "ClientTLS.ClientCertFile",
		FileKeys: []string{"client-transport-security.client-cert-file"},
		NoEffect: "the JSON gateway connects in-process",
		Help:     "Certificate file with which etcd connects to its own client URLs.",
	},
	{
		Name: "client-key-file", Type: Text, Field: "ClientTLS.ClientKeyFile",
		FileKeys: []string{"client-transport-security.client-key-file"},
		NoEffect: "the JSON gateway connects in-process",
		Help:     "Private key file for --client-cert-file.",
	},
	{
		Name: "client-crl-file", Type: Text, Field: "ClientTLS.CRLFile", FileKeys: []string{"clienttlsinfo.crlfile"},
		Help: "Revocation lists for client certificates, in PEM or DER format.",
	},
	{
		Name: "client-cert-allowed-hostname", Type: TextList, Field: "ClientTLS.AllowedHostnames",
		FileKeys: []string{"client-transport-security.allowed-hostname"},
		Help:     "Accept only client certificates that are valid for one of these host names.",
	},
	{
		Name: "client-cert-allowed-cn", Type: TextList, Field: "ClientTLS.AllowedCNs",
		FileOnly: true, FileKeys: []string{"client-transport-security.allowed-cn"},
		Help: "Accept only client certificates with one of these common names.",
	},
	{
		Name: "client-skip-client-san-verification", Type: Bool, Field: "ClientSkipClientSANVerification",
		FileOnly: true, FileKeys: []string{"client-transport-security.skip-client-san-verification"},
		Help: "On the metrics URLs, do not check that a client's certificate matches its address.",
	},
	{
		Name: "trusted-ca-file", Type: Text, Field: "ClientTLS.TrustedCAFile",
		FileKeys: []string{"client-transport-security.trusted-ca-file"},
		Help:     "CA file for verifying clients. Setting it makes client certificates mandatory.",
	},
	{
		Name: "auto-tls", Type: Bool, Field: "ClientAutoTLS",
		FileKeys: []string{"client-transport-security.auto-tls"},
		Help:     "Generate a self-signed certificate for the client URLs.",
	},
	{
		Name: "peer-cert-file", Type: Text, Field: "PeerTLS.CertFile",
		FileKeys: []string{"peer-transport-security.cert-file"},
		Help:     "Server certificate file for the peer URLs.",
	},
	{
		Name: "peer-key-file", Type: Text, Field: "PeerTLS.KeyFile",
		FileKeys: []string{"peer-transport-security.key-file"},
		Help:     "Private key file for --peer-cert-file.",
	},
	{
		Name: "peer-client-cert-auth", Type: Bool, Field: "PeerTLS.ClientCertAuth",
		FileKeys: []string{"peer-transport-security.client-cert-auth"},
		Help:     "Require a client certificate from peers.",
	},
	{
		Name: "peer-client-cert-file", Type: Text, Field: "PeerTLS.ClientCertFile",
		FileKeys: []string{"peer-transport-security.client-cert-file"},
		Help:     "Certificate file for connecting to peers. Empty means --peer-cert-file.",
	},
	{
		Name: "peer-client-key-file", Type: Text, Field: "PeerTLS.ClientKeyFile",
		FileKeys: []string{"peer-transport-security.client-key-file"},
		Help:     "Private key file for --peer-client-cert-file.",
	},
	{
		Name: "peer-trusted-ca-file", Type: Text, Field: "PeerTLS.TrustedCAFile",
		FileKeys: []string{"peer-transport-security.trusted-ca-file"},
		Help:     "CA file for verifying peers.",
	},
	{
		Name: "peer-cert-allowed-cn", Type: TextList, Field: "PeerTLS.AllowedCNs",
		FileKeys: []string{"peer-transport-security.allowed-cn"},
		Help:     "Accept only peer certificates with one of these common names.",
	},
	{
		Name: "peer-cert-allowed-hostname", Type: TextList, Field: "PeerTLS.AllowedHostnames",
		FileKeys: []string{"peer-transport-security.allowed-hostname"},
		Help:     "Accept only peer certificates that are valid for one of these host names.",
	},
	{
		Name: "peer-skip-client-san-verification", Type: Bool, Field: "PeerSkipClientSANVerification",
		FileKeys: []string{"peer-transport-security.skip-client-san-verification"},
		Help:     "Do not check that a peer's certificate matches its address.",
	},
	{
		Name: "peer-auto-tls", Type: Bool, Field: "PeerAutoTLS",
		FileKeys: []string{"peer-transport-security.auto-tls"},
		Help:     "Generate a self-signed certificate for the peer URLs.",
	},
	{
		Name: "peer-crl-file", Type: Text, Field: "PeerTLS.CRLFile", FileKeys: []string{"peertlsinfo.crlfile"},
		Help: "Revocation lists for peer certificates, in PEM or DER format.",
	},
	{
		Name: "self-signed-cert-validity", Type: Count, Default: "1", Field: "SelfSignedCertValid",
		Help: "Validity of generated certificates, in years.",
	},
	{
		Name: "cipher-suites", Type: TextList, Field: "CipherSuites",
		Help: "Allowed TLS cipher suites. Empty uses Go's defaults.",
	},
	{
		Name: "tls-min-version", Type: Text, Default: "TLS1.2", Field: "TLSMinVersion",
		Help: "Minimum TLS version: TLS1.2 or TLS1.3.",
	},
	{
		Name: "tls-max-version", Type: Text, Field: "TLSMaxVersion",
		Help: "Maximum TLS version: TLS1.2 or TLS1.3. Empty uses Go's default.",
	},
	{
		Name: "cors", Type: OriginList, Field: "CORS",
		Help: "Origins (scheme://host[:port]) whose web pages may call the JSON API, or * for all, as in etcd. " +
			"The pages of other origins are refused.",
	},
	{
		Name: "host-whitelist", Type: TextSet, Default: "*", Field: "HostWhitelist",
		Help: "Host names accepted in HTTP requests without TLS.",
	},
}

var authSpecs = []Spec{
	{
		Name: "auth-token", Type: Text, Default: "simple", Field: "AuthToken",
		Help: "Token type: simple, empty for none, or jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m. A " +
			"member with only the public key verifies tokens but cannot issue them.",
	},
	{
		Name: "auth-token-ttl", Type: Seconds, Default: "300", Field: "AuthTokenTTL",
		Help: "Lifetime of a simple token after its last use.",
	},
	{
		Name: "bcrypt-cost", Type: Count, Default: "10", Field: "BcryptCost",
		Help: "Cost of hashing a password. Values outside 4 to 31 select the default.",
	},
}
