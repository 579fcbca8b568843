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
	// Address and ReadAddress are the endpoints for writes and for replica reads. Both are empty while the proxy has no
	// route, as before the group has served.
	Address     Addr `json:"address"`
	ReadAddress Addr `json:"read_address"`
	// State is `leads` (routing), `idle` (no client has authenticated yet), `astray` (has no master or cannot listen),
	// `leaving`, `stopped` or `gone`.
	State string `json:"state"`
	// OK is true if the proxy routes to the master or is idle, and can serve the group's named users. Why explains a
	// failure or an uncertainty.
	OK  bool   `json:"ok"`
	Why string `json:"why,omitempty"`
	// Masters lists the masters that a live proxy routes to. Local is true for a local proxy. Virtual and Outside are
	// its virtual and external IP addresses. Version is its redfleet version.
	Masters []Addr `json:"masters,omitempty"`
	Local   bool   `json:"local,omitempty"`
	Virtual string `json:"virtual,omitempty"`
	Outside string `json:"outside,omitempty"`
	Version string `json:"version"`
}
