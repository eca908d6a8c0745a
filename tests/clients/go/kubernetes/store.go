// Sets up the storage layer as kube-apiserver does, for one kind of object.

package main

import (
	"context"
	"path"

	"go.etcd.io/etcd/client/v3/kubernetes"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"
	"k8s.io/apiserver/pkg/storage/value/encrypt/identity"

	. "clients/harness"
)

const (
	resource        = "/configmaps/"
	objectsPerLease = 10
)

// A store keeps ConfigMaps under a prefix that no other case uses.
type store struct {
	storage.Interface
	client *kubernetes.Client
}

func open(ctx context.Context, prefix string, endpoints ...string) store {
	client := Must(kubernetes.New(Config(ctx, endpoints...)))
	scheme := runtime.NewScheme()
	Check(corev1.AddToScheme(scheme))
	codec, versioner := protobuf.NewSerializer(scheme, scheme), storage.APIObjectVersioner{}
	return store{client: client, Interface: Must(etcd3.New(
		client, nil, codec,
		func() runtime.Object { return &corev1.ConfigMap{} },
		func() runtime.Object { return &corev1.ConfigMapList{} },
		func(key string) (name, namespace string, err error) { return path.Base(key), "", nil },
		prefix, resource, corev1.Resource("configmaps"), identity.NewEncryptCheckTransformer(),
		etcd3.LeaseManagerConfig{ReuseDurationSeconds: 600, MaxObjectCount: objectsPerLease},
		etcd3.NewDefaultDecoder(codec, versioner), versioner,
	))}
}

// create stores a new object and returns its resource version. With a TTL of 0, it stays for ever.
func (s store) create(ctx context.Context, name string, ttlSeconds uint64) (string, error) {
	object := &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Data:       map[string]string{"marks": ""},
	}
	var stored corev1.ConfigMap
	err := s.Create(ctx, resource+name, object, &stored, ttlSeconds)
	return stored.ResourceVersion, err
}

// mark appends one character to the data of an object.
func (s store) mark(ctx context.Context, name string, guard *storage.Preconditions) error {
	update := func(old runtime.Object, _ storage.ResponseMeta) (runtime.Object, *uint64, error) {
		object := old.(*corev1.ConfigMap).DeepCopy()
		object.APIVersion, object.Kind = "v1", "ConfigMap"
		object.Data["marks"] += "x"
		return object, nil, nil
	}
	return s.GuaranteedUpdate(ctx, resource+name, &corev1.ConfigMap{}, false, guard, update, nil)
}

func (s store) remove(ctx context.Context, name string) error {
	return s.Delete(ctx, resource+name, &corev1.ConfigMap{}, nil,
		storage.ValidateAllObjectFunc, nil, storage.DeleteOptions{})
}

// page lists the newest objects, or continues the list that gave the token.
func (s store) page(ctx context.Context, limit int64, token string) (*corev1.ConfigMapList, error) {
	options, list := everything(""), &corev1.ConfigMapList{}
	options.Predicate.Limit, options.Predicate.Continue = limit, token
	return list, s.GetList(ctx, resource, options, list)
}

// listAt lists all objects as they were at a resource version.
func (s store) listAt(ctx context.Context, version string) (*corev1.ConfigMapList, error) {
	options, list := everything(version), &corev1.ConfigMapList{}
	options.ResourceVersionMatch = metav1.ResourceVersionMatchExact
	return list, s.GetList(ctx, resource, options, list)
}

func (s store) watchAfter(ctx context.Context, version string) <-chan watch.Event {
	options := everything(version)
	options.ProgressNotify = true
	return Must(s.Watch(ctx, resource, options)).ResultChan()
}

func everything(version string) storage.ListOptions {
	return storage.ListOptions{ResourceVersion: version, Recursive: true, Predicate: storage.Everything}
}

// expectEvent checks the type of the next event, and returns its object.
func expectEvent(ctx context.Context, events <-chan watch.Event, kind watch.EventType) *corev1.ConfigMap {
	event := Next(ctx, events)
	Equal(event.Type, kind)
	return event.Object.(*corev1.ConfigMap)
}
