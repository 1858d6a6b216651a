package discovery

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/internal/connflags"
	"sluice/server/config"
	"sluice/server/conn/tlsconfig"
)

// Client returns what connects a Registry with the service that d names.
func Client(d config.Discovery, log *zap.Logger) func(ctx context.Context) (Service, func(), error) {
	return func(ctx context.Context) (Service, func(), error) {
		settings, err := clientv3.NewClientConfig(&clientv3.ConfigSpec{
			Endpoints: d.Endpoints, DialTimeout: d.DialTimeout,
			KeepAliveTime: d.KeepAliveTime, KeepAliveTimeout: d.KeepAliveTimeout,
			MaxCallSendMsgSize: d.RequestBytesMax, MaxCallRecvMsgSize: d.RecvBytesMax,
			Secure: &clientv3.SecureConfig{
				ServerName: d.ServerName, InsecureTransport: d.InsecureTransport, InsecureSkipVerify: d.InsecureSkipTLSVerify,
			},
			Auth: &clientv3.AuthConfig{Username: d.User, Password: d.Password, Token: d.AuthToken},
		}, log)
		if err != nil {
			return nil, nil, err
		}
		if d.CertFile != "" || d.KeyFile != "" || d.CAFile != "" { // the wait for the other members can outlast a rotation
			files := &tlsconfig.Set{Logger: log}
			dialer, err := files.Dialer(tlsconfig.Options{
				CertFile: d.CertFile, KeyFile: d.KeyFile, TrustedCAFile: d.CAFile,
			}, d.InsecureSkipTLSVerify)
			if err != nil {
				return nil, nil, err
			}
			dialer.ServerName = d.ServerName
			settings.TLS = dialer.Config()
			settings.DialOptions = append(settings.DialOptions, dialer.EtcdOptions(d.Endpoints)...)
		}
		if err := checkCredentials(d, settings.TLS != nil, log); err != nil {
			return nil, nil, err
		}
		settings.Context, settings.Logger = ctx, log.Named("etcd-client")
		client, err := clientv3.New(*settings)
		if err != nil {
			return nil, nil, err
		}
		return client, func() {
			if err := client.Close(); err != nil {
				log.Warn("closing the client of the discovery service failed", zap.Error(err))
			}
		}, nil
	}
}

// checkCredentials refuses to log in without TLS if the settings ask for it, unless the endpoint says http://.
func checkCredentials(d config.Discovery, secure bool, log *zap.Logger) error {
	if d.User == "" && d.AuthToken == "" {
		return nil
	}
	var setting connflags.TLSRequest
	if secure {
		setting = "a --discovery-* setting"
	}
	err := connflags.CheckEtcdClient(d.Endpoints, setting)
	if err != nil && connflags.ChoosesPlainHTTP(d.Endpoints) {
		log.Warn(connflags.PlainHTTPWarning)
		return nil
	}
	return err
}
