// Package v1alpha1 defines the RedisGroup resource. Its comments are the source of the CRD in the chart.
//
// +kubebuilder:object:generate=true
// +groupName=redfleet.io
package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

//go:generate go tool controller-gen object crd paths=. output:crd:dir=../../chart/crds
//go:generate go test . -run TestReference -update

// GroupKind returns the API group, version and kind of a RedisGroup.
func GroupKind() schema.GroupVersionKind {
	return schema.GroupVersionKind{Group: "redfleet.io", Version: "v1alpha1", Kind: "RedisGroup"}
}

// AddToScheme registers the types.
func AddToScheme(s *runtime.Scheme) {
	s.AddKnownTypes(GroupKind().GroupVersion(), &RedisGroup{}, &RedisGroupList{})
	metav1.AddToGroupVersion(s, GroupKind().GroupVersion())
}
