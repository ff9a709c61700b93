"""A Kubernetes cluster of one node, inside a test host."""
import json, os, shlex, shutil

import images
from harness import REPOSITORY, run, skip, wait_until

PROGRAMS = "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kubectl"

# The pods need no network, but containerd requires a plugin that reports an address.
NETWORK_PLUGIN = """#!/bin/sh
cat >/dev/null
echo '{"cniVersion": "0.3.1", "interfaces": [{"name": "'$CNI_IFNAME'"}],
       "ips": [{"version": "4", "address": "10.0.0.100/32", "interface": 0}]}'
"""

# A test host has no cgroup controllers.
FILES = {
    "/root/cni/bin/loopback": NETWORK_PLUGIN,
    "/root/cni/pods.conf": '{"cniVersion": "0.3.1", "name": "pods", "type": "loopback"}',
    "/root/tokens": "secret,admin,admin,system:masters\n",
    "/root/.kube/config": """
apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: secret}}]
contexts: [{name: test, context: {cluster: test, user: admin}}]
""",
    "/root/containerd.toml": """
version = 2
root = "/tmp/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/busybox:latest"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = {bin_dir = "/root/cni/bin", conf_dir = "/root/cni"}
""",
    "/root/kubelet.yaml": """
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {anonymous: {enabled: true}}
authorization: {mode: AlwaysAllow}
cgroupsPerQOS: false
enforceNodeAllocatable: []
evictionHard: {}
failSwapOn: false
featureGates: {KubeletInUserNamespace: true}
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
oomScoreAdj: 0
resolvConf: ""
""",
}

# The kubelet insists on three sysctls of the whole machine, so it gets private files in their place.
PREPARE = """set -e
for setting in vm/overcommit_memory=1 kernel/panic=10 kernel/panic_on_oops=1; do
    file=$(mktemp)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
done
ln -s /dev/null /dev/kmsg
chmod +x cni/bin/loopback
openssl ecparam -name prime256v1 -genkey -noout -out accounts.key
"""


def install():
    if not shutil.which("micromamba"):
        skip("Kubernetes is installed from conda-forge, and micromamba is missing")
    run(os.path.join(REPOSITORY, "scripts/install-kubernetes"), timeout=600)


def await_success(host, line):
    wait_until(lambda: host.run("%s || { sleep 0.5; false; }" % line, expect=None).code == 0, 90, line)


def start(host):
    def launch(line):
        host.run("systemd-run --quiet --same-dir -p Delegate=yes --unit test-%s %s" % (line.split()[0], line))

    for name in PROGRAMS:
        host.put(os.path.join(REPOSITORY, "build/kubernetes/bin", name), name)
        host.run("chmod +x {0} && mv {0} /usr/bin".format(name))
    for path, text in FILES.items():
        host.write(path, text)
    host.run(PREPARE)
    launch("etcd --data-dir /tmp/etcd")
    launch("containerd --config containerd.toml")
    launch("kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir /tmp/certificates --token-auth-file tokens "
           "--authorization-mode RBAC --service-account-key-file accounts.key --service-account-issuer test "
           "--service-account-signing-key-file accounts.key --service-cluster-ip-range 10.0.0.128/28 "
           "--disable-admission-plugins ServiceAccount,TaintNodesByCondition --advertise-address " + host.address)
    host.put(images.busybox(), "busybox.tar")
    await_success(host, "ctr --namespace k8s.io images import busybox.tar")
    await_success(host, "kubectl get --raw /readyz")
    launch("kubelet --config kubelet.yaml --kubeconfig .kube/config --node-ip " + host.address)
    common = " --kubeconfig .kube/config --leader-elect=false --secure-port 0"
    launch("kube-scheduler" + common)
    launch("kube-controller-manager --controllers persistentvolume-binder-controller" + common)
    await_success(host, "kubectl get node " + host.name)


def get(host, name):
    return json.loads(host.run("kubectl get --output json " + name).output)


def quote(document):
    return shlex.quote(json.dumps(document))


def report(host):
    print(host.run("kubectl get --request-timeout 10s events; journalctl --no-pager -n 30 -u 'test-*' | cut -c -400",
                   expect=None).output)
