package fleet

// ProxyRecord is a proxy's report with what Consul knows about it.
type ProxyRecord struct {
	Report ProxyReport
	// Alive: its session still holds the record.
	Alive bool
	// Problem is set when the record could not be read; Report is then empty.
	Problem string
}

// ProxyGone is the state of a proxy whose session has ended although it was not stopped.
const ProxyGone ProxyState = "gone"

// ProxyStatus is one proxy of a group in an assessment.
type ProxyStatus struct {
	Name string `json:"name"`
	// Address takes writes, and ReadAddress reads from replicas; both are empty while it has no route of the group.
	Address     Addr `json:"address"`
	ReadAddress Addr `json:"read_address"`
	// State is a Leading of one that serves, else a ProxyState.
	State string `json:"state"`
	// OK: a client that connects there comes to the master that the records name. Why says why not, or why that is uncertain.
	OK  bool   `json:"ok"`
	Why string `json:"why,omitempty"`
	// Masters are those that a living one leads to.
	Masters []Addr `json:"masters,omitempty"`
	Local   bool   `json:"local,omitempty"`
	Virtual string `json:"virtual,omitempty"`
	Outside string `json:"outside,omitempty"`
	Version string `json:"version"`
}
