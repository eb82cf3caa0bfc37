// Package kubernetes tests the manifests and images in deploy under a real Kubernetes control
// plane: etcd, the API server, the controller manager and CoreDNS.
//
// No kubelet, scheduler or kube-proxy takes part. A stand-in runs each pod's image as a process
// in a network namespace, and the load balances itself over the EndpointSlices. The test runs as
// root in network, mount and process namespaces of its own, so it opens no port on the machine
// and leaves no process behind. ".ci/run kubernetes" installs the programs that it needs on the
// PATH: etcd, kube-apiserver, kube-controller-manager, kubectl, coredns, buildah and PostgreSQL.
//
// With the build tag containers, the package instead tries the images, deploy/compose.yaml and the
// guide to Docker, under a stand-in for the engine. ".ci/run containers" installs the programs for
// that: buildah, docker-compose and PostgreSQL.
package kubernetes
