package redis

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// A notice requests a sample of each proxy's clients. The proxy answers by subscribing to a channel whose name contains
// the sample. This reaches proxies that accept no remote connections, sends them no password, and stores and replicates
// nothing. Any user may be able to list channels, so the sample is encrypted with the password of fleet.ForProxy.
//
// sampleNoticeFormat holds the number of clients and keys, and a timestamp that identifies the request.
const sampleNoticeFormat = "sample %d %d"

// sampleRequestChannel repeats the requests for proxies that listen at a replica. They cannot use noticeChannel there,
// whose subscribers would count as registered after a promotion.
const sampleRequestChannel = clientsChannel + "requests"

func sampleChannel(request time.Time) string {
	return fmt.Sprintf("%ssample:%d:", clientsChannel, request.UnixMicro())
}

// SamplePassword returns the password that signs requests and encrypts samples, from that of the group or proxy user.
func SamplePassword(password string) string {
	if !fleet.ForProxy.Derived(password) {
		_, password = fleet.ForProxy.Login(password)
	}
	return password
}

// RequestSamples makes the proxies sample their n busiest clients and keys. They ignore a repeated request.
func (s *Server) RequestSamples(ctx context.Context, password string, request time.Time, n int) error {
	notice := fmt.Sprintf(sampleNoticeFormat, n, request.UnixMicro())
	notice += " " + sign(digestOf(SamplePassword(password)), notice)
	_, err := s.pipelineAll(ctx, "PUBLISH",
		[][]any{command("PUBLISH", noticeChannel, notice), command("PUBLISH", sampleRequestChannel, notice)})
	return err
}

// AttendSamples subscribes to the requests of RequestSamples, without registering the proxy.
func (n Network) AttendSamples(ctx context.Context, at fleet.Addr, password string) (*Presence, error) {
	return n.attend(ctx, at, password, sampleRequestChannel)
}

// LeaveSample leaves a proxy's answer on a server until withdraw is called, which is safe also after an error.
func (n Network) LeaveSample(ctx context.Context, at fleet.Addr, password string, request time.Time, sample traffic.ProxySample) (withdraw func(), _ error) {
	plain, err := json.Marshal(sample)
	if err != nil {
		return func() {}, err
	}
	channel := sampleChannel(request)
	in, err := n.subscribe(ctx, at, password, channel+secret.EncryptShared(plain, SamplePassword(password), channel))
	return in.Close, err
}

// ProxySamples returns the answers to a request that are on this server. It skips any that were forged.
func (s *Server) ProxySamples(ctx context.Context, password string, request time.Time) (samples []traffic.ProxySample, _ error) {
	channel := sampleChannel(request)
	reply, err := s.do(ctx, "PUBSUB", "CHANNELS", channel+"*")
	for _, name := range items(reply) {
		var sample traffic.ProxySample
		plain, ok := secret.DecryptShared(strings.TrimPrefix(text(name), channel), SamplePassword(password), channel)
		if ok && json.Unmarshal(plain, &sample) == nil {
			samples = append(samples, sample)
		}
	}
	return samples, err
}
