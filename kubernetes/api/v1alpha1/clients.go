package v1alpha1

import corev1 "k8s.io/api/core/v1"

// External describes the Service for clients outside the cluster.
//
// +kubebuilder:validation:XValidation:rule="self.type != 'NodePort' || has(self.host)",message="a NodePort needs host: the name or address of a node, as clients reach it"
// +kubebuilder:validation:XValidation:rule="self.type == 'LoadBalancer' || !has(self.sourceRanges) && !has(self.loadBalancerClass)",message="sourceRanges and loadBalancerClass need type: LoadBalancer"
type External struct {
	// Type of the Service.
	// +kubebuilder:validation:Enum=LoadBalancer;NodePort
	// +kubebuilder:default=LoadBalancer
	Type corev1.ServiceType `json:"type,omitempty"`
	// Host name or IP address to which clients connect, by default that of the load balancer. A NodePort requires it.
	// +kubebuilder:validation:MinLength=1
	Host string `json:"host,omitempty"`
	// Annotations of the Service, such as those that configure the load balancer.
	Annotations map[string]string `json:"annotations,omitempty"`
	// Networks, in CIDR notation, from which the load balancer accepts clients.
	SourceRanges []string `json:"sourceRanges,omitempty"`
	// Allows the Service although tls is not on and no sourceRanges restrict it.
	AllowPlaintext bool `json:"allowPlaintext,omitempty"`
	// Implementation of the load balancer, instead of the default one. To change it, delete the Service.
	LoadBalancerClass *string `json:"loadBalancerClass,omitempty"`
	// Node port for the master, instead of a random one.
	NodePort int32 `json:"nodePort,omitempty"`
	// Node port for replicas, instead of a random one.
	ReadNodePort int32 `json:"readNodePort,omitempty"`
}

// Certificates configures TLS between clients and the proxies.
type Certificates struct {
	// Additional host names, wildcard names and IP addresses in the certificates that redfleet issues.
	Names []string `json:"names,omitempty"`
	// Name of a Secret with tls.crt and tls.key, such as one of cert-manager, which the proxies present instead.
	SecretName string `json:"secretName,omitempty"`
	// Which clients get the certificate of secretName. With Port, those of the Service NAME-external. With ServerName,
	// the default, all that ask for one of its names, or for none.
	// +kubebuilder:validation:Enum=ServerName;Port
	SelectBy string `json:"selectBy,omitempty"`
	// Whether clients need the certificate in the Secret NAME-tls in addition to a password. Required by default.
	// +kubebuilder:validation:Enum=Required;Optional
	ClientAuth string `json:"clientAuth,omitempty"`
}

// ExternalStatus is the address for clients outside the cluster.
type ExternalStatus struct {
	// Host name or IP address.
	Host string `json:"host"`
	// Port for the master.
	Port int32 `json:"port"`
	// Port for replicas.
	ReadPort int32 `json:"readPort"`
}
