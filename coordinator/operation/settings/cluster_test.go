package settings_test

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/operation/settings"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestTheNodeTimeoutIsASetting(t *testing.T) {
	w, minute := assesstest.HealthyCluster(3, 3, 1), fleet.Duration(time.Minute)
	w.Spec.Spec.Groups[0].Cluster.NodeTimeout = minute
	s, _ := settings.Kind().Next(w, operation.New("r", "test", w.Now, fleet.OperationSettings, []string{assesstest.Group}), operation.Options{})
	if is, was := s.Groups[0].Cluster.Cluster.NodeTimeout, assesstest.Layout(w).Cluster.NodeTimeout; is != minute || was != fleet.DefaultNodeTimeout {
		t.Errorf("it is %s, and was %s", is, was)
	}
}
