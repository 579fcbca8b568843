package v1alpha1

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// BackupHealthy is the type of a condition that is false while backups cannot start, fail or are late.
const BackupHealthy = "BackupHealthy"

// Bucket is a backup store.
//
// +kubebuilder:validation:XValidation:rule="has(self.credentialsSecret) != (has(self.role) && self.role)",message="set either credentialsSecret or role"
type Bucket struct {
	// Location, as s3://bucket/prefix, optionally with ?region=NAME or ?endpoint=URL. Each namespace has a
	// directory under it.
	// +kubebuilder:validation:Pattern=`^s3://.+`
	URL string `json:"url"`
	// Name of a Secret whose key credentials has the format of ~/.aws/credentials.
	CredentialsSecret string `json:"credentialsSecret,omitempty"`
	// Uses the role of the ServiceAccount NAME-redfleet-backup, or else of the node, instead of a Secret.
	Role bool `json:"role,omitempty"`
}

// Backup is a backup schedule.
type Backup struct {
	Bucket `json:",inline"`
	// Schedule in cron format.
	// +kubebuilder:default="0 3 * * *"
	Schedule string `json:"schedule,omitempty"`
	// Number of backups to retain.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:default=7
	Keep int `json:"keep,omitempty"`
	// Also retains every backup younger than this, such as 30d.
	KeepFor Duration `json:"keepFor,omitempty"`
	// Archives every write, for point-in-time recovery.
	Log bool `json:"log,omitempty"`
}

// BackupStatus is the observed state of the backups.
type BackupStatus struct {
	// Location of this resource's backups, for redfleet backup list --from.
	URL string `json:"url"`
	// Time at which a Job last finished taking and verifying a backup.
	LastSuccess *metav1.Time `json:"lastSuccess,omitempty"`
}

// Jobs configures the pods that back up, restore and import data.
type Jobs struct {
	// CPU and memory of each pod. By default those of a member, with a memory limit that is 512Mi higher.
	Resources *corev1.ResourceRequirements `json:"resources,omitempty"`
	// Time after which an unfinished Job fails, 6h by default. For init, it limits each attempt.
	Deadline Duration `json:"deadline,omitempty"`
}

// Init is the source of a new group's data. The proxies start once it has been copied.
//
// +kubebuilder:validation:XValidation:rule="has(self.restore) != has(self.__import__)",message="set either restore or import"
type Init struct {
	// Restores a backup, by default the newest with all of its log.
	Restore *Restore `json:"restore,omitempty"`
	// Copies a running Redis, which then rejects writes.
	Import *Import `json:"import,omitempty"`
}

// Restore selects a backup.
type Restore struct {
	Bucket `json:",inline"`
	// Name of the RedisGroup that was backed up, if it differs. Its key Secret must exist in this namespace.
	Of string `json:"of,omitempty"`
	// Namespace of the RedisGroup that was backed up, if it differs.
	// +kubebuilder:validation:Pattern=`^[a-z0-9][-a-z0-9]*$`
	Namespace string `json:"namespace,omitempty"`
	// ID of the backup, or a prefix of it. Quote the value.
	Backup string `json:"backup,omitempty"`
	// Restores all writes before this second, such as 2026-12-26T12:03:17Z. The source needed backup.log at that time.
	// +kubebuilder:validation:Format=date-time
	Time string `json:"time,omitempty"`
}

// Import selects a running Redis.
type Import struct {
	// Source, as redis://HOST:PORT or redis://SENTINEL:PORT/MASTER-NAME.
	// +kubebuilder:validation:Pattern=`^rediss?://[^@]*$`
	From string `json:"from"`
	// Password of the source.
	PasswordSecret *SecretKey `json:"passwordSecret,omitempty"`
}
