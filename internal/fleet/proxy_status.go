package fleet

// ProxyRecord is a proxy's report with its Consul metadata.
type ProxyRecord struct {
	Report ProxyReport
	// Alive is set while the proxy's session holds the record.
	Alive bool
	// Problem is set when the record could not be read; Report is then empty.
	Problem string
}

// ProxyGone is the state of a proxy whose session has ended although it was not stopped.
const ProxyGone ProxyState = "gone"

// ProxyStatus is one proxy of a group in an assessment.
type ProxyStatus struct {
	Name string `json:"name"`
	// Address accepts writes, and ReadAddress reads from replicas. Both are empty while the proxy
	// has no route.
	Address     Addr `json:"address"`
	ReadAddress Addr `json:"read_address"`
	// State is a Leading value if the proxy is serving, and otherwise a ProxyState.
	State string `json:"state"`
	// OK is set if the proxy routes to the master in the records. Why explains a failure or an
	// uncertainty.
	OK  bool   `json:"ok"`
	Why string `json:"why,omitempty"`
	// Masters lists a live proxy's routing targets.
	Masters []Addr `json:"masters,omitempty"`
	Local   bool   `json:"local,omitempty"`
	Virtual string `json:"virtual,omitempty"`
	Outside string `json:"outside,omitempty"`
	Version string `json:"version"`
}
