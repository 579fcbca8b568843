package operator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// ensure applies want unless the object already has its fields, and returns the object as it now is. It never touches an object
// that belongs to something else.
func ensure[T any, P interface {
	*T
	client.Object
}](ctx context.Context, p *pass, want P) (P, error) {
	kind, err := p.live.GroupVersionKindFor(want)
	if err != nil {
		return nil, err
	}
	p.g.inherit(want)
	want.SetAnnotations(labels.Merge(want.GetAnnotations(), labels.Set{annotationHash: hash(want)})) // reveals a removed field
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(want)
	if err != nil {
		return nil, err
	}
	delete(fields, "status")
	found, id := P(new(T)), client.ObjectKeyFromObject(want)
	if s, isSecret := any(found).(*corev1.Secret); isSecret {
		err = p.secrets.get(ctx, id, s)
	} else {
		err = p.cached.Get(ctx, id, found)
	}
	if apierrors.IsNotFound(err) {
		err = p.live.Get(ctx, id, found)
	}
	switch {
	case apierrors.IsNotFound(err):
	case err != nil:
		return nil, err
	case !belongsTo(found, want.GetLabels()[labelInstance]):
		return nil, foreign(kind.Kind, id.Name)
	default:
		if has, err := runtime.DefaultUnstructuredConverter.ToUnstructured(found); err != nil || contains(has, fields) {
			return found, err
		}
	}
	applied := &unstructured.Unstructured{Object: fields}
	applied.SetGroupVersionKind(kind)
	err = p.live.Apply(ctx, client.ApplyConfigurationFromUnstructured(applied), client.FieldOwner(manager), client.ForceOwnership)
	if err != nil {
		return nil, err
	}
	return found, runtime.DefaultUnstructuredConverter.FromUnstructured(applied.Object, found)
}

// contains reports whether a JSON value has everything that want has. Defaults and other controllers add more.
func contains(has, want any) bool {
	switch want := want.(type) {
	case nil:
		return true
	case map[string]any:
		fields, _ := has.(map[string]any)
		for name, value := range want {
			if !contains(fields[name], value) {
				return false
			}
		}
		return true
	case []any:
		items, _ := has.([]any)
		return !slices.ContainsFunc(want, func(value any) bool {
			return !slices.ContainsFunc(items, func(item any) bool { return contains(item, value) })
		})
	}
	return has == want
}

// inherit adds spec.inheritedMetadata to an object and to its pod template.
func (g group) inherit(obj metav1.Object) {
	from := g.Spec.InheritedMetadata
	if from == nil || validateMetadata(from) != nil { // the store has to open even if the resource is invalid
		return
	}
	obj.SetLabels(labels.Merge(from.Labels, obj.GetLabels()))
	obj.SetAnnotations(labels.Merge(from.Annotations, obj.GetAnnotations()))
	switch obj := obj.(type) {
	case *appsv1.StatefulSet:
		g.inherit(&obj.Spec.Template)
	case *appsv1.Deployment:
		g.inherit(&obj.Spec.Template)
	case *batchv1.Job:
		g.inherit(&obj.Spec.Template)
	case *batchv1.CronJob:
		g.inherit(&obj.Spec.JobTemplate)
		g.inherit(&obj.Spec.JobTemplate.Spec.Template)
	}
}

// annotate adds spec.inheritedMetadata and annotations to an object that another controller has created.
func (p *pass) annotate(ctx context.Context, obj client.Object, annotations map[string]string) error {
	var want metav1.ObjectMeta
	p.g.inherit(&want)
	before := obj.DeepCopyObject().(client.Object)
	obj.SetLabels(labels.Merge(obj.GetLabels(), want.Labels))
	obj.SetAnnotations(labels.Merge(obj.GetAnnotations(), labels.Merge(want.Annotations, annotations)))
	if maps.Equal(obj.GetLabels(), before.GetLabels()) && maps.Equal(obj.GetAnnotations(), before.GetAnnotations()) {
		return nil
	}
	return client.IgnoreNotFound(p.live.Patch(ctx, obj, client.MergeFrom(before)))
}

func foreign(kind, name string) error {
	return fmt.Errorf("%s %s already exists and does not belong to this resource; use another name for one of them", kind, name)
}

func belongsTo(obj client.Object, instance string) bool {
	return obj.GetLabels()[labelManager] == manager && obj.GetLabels()[labelInstance] == instance
}

// prune deletes the group's objects of the list's kind and of the component, except those named in keep.
func (p *pass) prune(ctx context.Context, list client.ObjectList, component string, keep ...string) error {
	if err := p.cached.List(ctx, list, client.InNamespace(p.g.Namespace), client.MatchingLabels(p.g.labels(component))); err != nil {
		return err
	}
	return meta.EachListItem(list, func(item runtime.Object) error {
		obj := item.(client.Object)
		if slices.Contains(keep, obj.GetName()) || obj.GetDeletionTimestamp() != nil {
			return nil
		}
		return p.remove(ctx, obj)
	})
}

// remove deletes exactly obj, and not a successor that the cache has yet to show.
func (p *pass) remove(ctx context.Context, obj client.Object, options ...client.DeleteOption) error {
	err := p.live.Delete(ctx, obj, append(options, client.Preconditions{UID: new(obj.GetUID())},
		client.PropagationPolicy(metav1.DeletePropagationBackground))...)
	if apierrors.IsConflict(err) {
		return nil
	}
	return client.IgnoreNotFound(err)
}

// listPods returns the pods with these labels, newest first.
func (p *pass) listPods(ctx context.Context, with client.MatchingLabels) []corev1.Pod {
	var pods corev1.PodList
	_ = p.cached.List(ctx, &pods, client.InNamespace(p.g.Namespace), with) // empty on failure
	slices.SortFunc(pods.Items, func(a, b corev1.Pod) int {
		return cmp.Or(b.CreationTimestamp.Compare(a.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	return pods.Items
}
