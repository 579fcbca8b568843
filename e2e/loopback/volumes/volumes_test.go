//go:build integration

package volumes

import "testing"

func TestSynchronousGroupWaitsForItsData(t *testing.T) {
	t.Parallel()
	newRig(t, threeNodes+`durability = "synchronous"`).waitsForItsData(wholeVolume()...)
}
