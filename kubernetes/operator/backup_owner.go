package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/redfleet/redfleet/internal/fleet"
)

// annotationBackups holds the backupOwner. It is on the key Secret, which outlives the resource and its records.
const annotationBackups = "redfleet.io/backups"

// backupOwner records which backups belong to a resource. A copy of the resource has the same key and UUIDs, and differs
// only in its namespace.
type backupOwner struct {
	Namespace string `json:"namespace"`
	// Flat is set if the backups are directly under the URL, as up to release 0.3.0.
	Flat bool `json:"flat,omitempty"`
	// Copy is set if the key came from another namespace, which then owns any backups directly under the URL.
	Copy bool `json:"copy,omitempty"`
	// Fleet is the current fleet's UUID, and ID the one that marks its backups. Retention deletes no others.
	Fleet string `json:"fleet,omitempty"`
	ID    string `json:"id,omitempty"`
}

// store returns the location of the resource's backups.
func (o backupOwner) store(url string) string {
	if o.Flat {
		return url
	}
	location, _, _ := strings.Cut(url, "?")
	return strings.TrimRight(location, "/ \n") + "/" + o.Namespace + strings.TrimPrefix(url, location)
}

// backupOwner returns the owner after the recorded one. schedule is the existing CronJob, or an empty one.
func (g group) backupOwner(o backupOwner, fleetID string, schedule *batchv1.CronJob) backupOwner {
	if o.Namespace != g.Namespace {
		o = backupOwner{Namespace: g.Namespace, Copy: o.Namespace != ""}
	}
	o.Flat = o.Flat || g.schedulesFlatBackups(schedule)
	if o.Fleet != fleetID { // a group that starts with other data must not expire its predecessor's backups
		o.Fleet = fleetID
		if o.ID == "" || !g.restoresItself() {
			o.ID = fleetID
		}
	}
	return o
}

func (g group) restoresItself() bool {
	i := g.Spec.Init
	return i != nil && i.Restore != nil && cmp.Or(i.Restore.Of, g.Name) == g.Name && cmp.Or(i.Restore.Namespace, g.Namespace) == g.Namespace
}

// restoreFlags returns the flags that select the backup for spec.init.restore. Without a record of the source's layout,
// as when its key was restored from a file, they try both.
func (g group) restoreFlags(o backupOwner) []string {
	r := g.Spec.Init.Restore
	if !g.restoresItself() {
		o = backupOwner{Namespace: cmp.Or(r.Namespace, g.Namespace)}
	}
	flags := []string{"--from=" + o.store(r.URL)}
	if !o.Flat && !o.Copy {
		flags = append(flags, "--or-from="+r.URL)
	}
	if r.Backup != "" {
		flags = append(flags, "--backup="+r.Backup)
	}
	if r.Time != "" {
		flags = append(flags, "--to="+r.Time)
	} else if r.Backup == "" {
		flags = append(flags, "--to=latest")
	}
	return flags
}

// readBackupOwner returns the key Secret and the current owner.
func (p *pass) readBackupOwner(ctx context.Context) (key *corev1.Secret, o backupOwner, _ error) {
	key, schedule := &corev1.Secret{}, &batchv1.CronJob{}
	err := cmp.Or(p.secrets.get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: p.g.keySecret()}, key),
		client.IgnoreNotFound(p.cached.Get(ctx, client.ObjectKey{Namespace: p.g.Namespace, Name: p.g.Name + backupSuffix}, schedule)))
	_ = json.Unmarshal([]byte(key.Annotations[annotationBackups]), &o) // empty on failure
	return key, p.g.backupOwner(o, cmp.Or(p.state.Control, &fleet.Control{FleetID: o.Fleet}).FleetID, schedule), err
}

// recordBackupOwner returns the current owner once the key Secret has it.
func (p *pass) recordBackupOwner(ctx context.Context) (backupOwner, error) {
	key, o, err := p.readBackupOwner(ctx)
	text, _ := json.Marshal(o) // it always encodes
	if err != nil || key.Annotations[annotationBackups] == string(text) {
		return o, err
	}
	next := key.DeepCopy()
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, annotationBackups, string(text))
	return o, p.live.Patch(ctx, next, client.MergeFrom(key))
}
