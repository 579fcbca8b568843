package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"time"

	"github.com/redfleet/redfleet/internal/config/keystore"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/security/pki"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// authorityIn is how long a handshake waits for Consul.
const authorityIn = 2 * time.Second

// httpsOf returns the TLS configuration for a coordinator's ports, or nil if HTTPS is off.
func httpsOf(ctx context.Context, cfg specfile.CoordinatorConfig, client *consul.Client) (*tls.Config, error) {
	if !cfg.HTTPS {
		return nil, nil
	}
	key, err := keystore.Fleet(ctx, cfg.KeyFile)
	if err != nil {
		return nil, err
	}
	names := append([]string{"localhost"}, cfg.HTTPSNames...)
	return pki.WebConfig(func(ctx context.Context) (pki.Signer, error) {
		ctx, cancel := context.WithTimeout(ctx, authorityIn)
		defer cancel()
		record, err := authorityOf(ctx, client, cfg.Fleet)
		if err != nil {
			return nil, err
		}
		return pki.OpenAuthority(key, record)
	}, names...), nil
}

// apiRoots returns the CAs in $REDFLEET_API_CA, or nil for the system roots.
func apiRoots() (*x509.CertPool, error) {
	file := os.Getenv("REDFLEET_API_CA")
	if file == "" {
		return nil, nil
	}
	text, err := textfile.Read(file)
	if err != nil {
		return nil, fmt.Errorf("REDFLEET_API_CA: %w", err)
	}
	found, err := pki.Parse(string(text))
	if err != nil {
		return nil, usagef("REDFLEET_API_CA: %s: %w", file, err)
	}
	roots := x509.NewCertPool()
	for _, c := range found {
		roots.AddCert(c)
	}
	return roots, nil
}
