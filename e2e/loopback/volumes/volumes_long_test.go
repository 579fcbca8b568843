//go:build long

package volumes

import "testing"

const serverDirectories = "data/redis-*"

func TestEveryPersistentGroupWaitsForItsDataLong(t *testing.T) {
	t.Parallel()
	for name, spec := range map[string]string{
		"sentinel":    threeNodes,
		"synchronous": threeNodes + `durability = "synchronous"`,
		"snapshots":   threeNodes + `config = { appendonly = "no" }`,
		"cluster":     threeNodes + "topology = \"cluster\"\nshards = 3\nreplicas = 1",
		"replication": threeNodes + `topology = "replication"`,
		"one-server":  "nodes = [\"n1\"]\ntopology = \"replication\"",
	} {
		for lost, patterns := range map[string][]string{"servers": {serverDirectories}, "volume": wholeVolume()} {
			t.Run(name+"-"+lost, func(t *testing.T) {
				t.Parallel()
				r := newRig(t, spec)
				r.bootWithout(patterns...) // it has never had a key
				r.serves(false)
				r.waitsForItsData(patterns...)
			})
		}
	}
}

func TestFlushedGroupStartsLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, threeNodes)
	r.write()
	r.send("FLUSHALL")
	r.bootWithout()
	r.serves(false)
}

func TestCacheStartsLong(t *testing.T) {
	t.Parallel()
	r := newRig(t, threeNodes+`config = { appendonly = "no", save = "" }`)
	r.write()
	r.bootWithout(serverDirectories)
	r.serves(false)
}
